//! The frame decoder survives arbitrary input.

use proptest::collection::vec;
use proptest::prelude::*;
use quorate_core::{ClusterId, Record};
use quorate_wire::{
    FrameDecoder, FrameHeader, FrameKind, Hello, Refusal, Rejections, Welcome, decode_datagram,
};

const HOME: ClusterId = ClusterId(7);

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    #[test]
    fn any_bytes_are_decoded_or_refused(input in vec(any::<u8>(), 0..=512)) {
        raw(&input);
        framed(&input);
    }
}

/// Decodes the input as a datagram and as a stream.
fn raw(input: &[u8]) {
    let _ = decode_datagram(input);
    let mut decoder = FrameDecoder::new(HOME);
    drain(&mut decoder, input);
    let mut decoder = FrameDecoder::new(HOME);
    decoder.open(1);
    drain(&mut decoder, input);
}

/// Decodes the input as the body of valid frames, as from a peer that computes correct checksums.
fn framed(input: &[u8]) {
    let mut stream = Vec::new();
    for kind in FrameKind::ALL {
        FrameHeader::new(kind, HOME)
            .encode_raw(input, &mut stream)
            .expect("512 bytes are in every limit");
    }
    let mut decoder = FrameDecoder::new(HOME);
    decoder.open(1);
    assert_eq!(drain(&mut decoder, &stream), FrameKind::ALL.len());
}

/// Pushes the stream in pieces; the first byte sets their size. Returns the number of frames.
fn drain(decoder: &mut FrameDecoder, stream: &[u8]) -> usize {
    let piece = 1 + usize::from(stream.first().copied().unwrap_or(0)) % 97;
    let mut frames = 0;
    let mut rejected = Rejections::default();
    for piece in stream.chunks(piece) {
        assert_eq!(decoder.push(piece), piece.len());
        loop {
            match decoder.next_frame() {
                Ok(Some(frame)) => {
                    frames += 1;
                    let read = [
                        frame.read::<Record>().is_ok(),
                        frame.read::<Hello>().is_ok(),
                        frame.read::<Welcome>().is_ok(),
                        frame.read::<Refusal>().is_ok(),
                    ];
                    if read == [false; 4] {
                        rejected.body();
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    rejected.frame(&error);
                    return frames;
                }
            }
        }
    }
    frames
}
