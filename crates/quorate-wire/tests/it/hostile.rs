//! Tests with malicious input: large claimed lengths, deep nesting, elements without bytes.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::process::Command;
use std::{env, fmt, thread};

use bytes::Bytes;
use quorate_core::{ClusterId, Record};
use quorate_wire::{
    DecodeError, FrameDecoder, FrameError, FrameHeader, FrameKind, HEADER_BYTES, Limit, decode,
    decode_frame, encode, encode_frame,
};
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// A value with the claimed length `length`, in 20 bytes in total.
fn claim(length: u64) -> Vec<u8> {
    let mut body = encode(&length).expect("a number can be encoded");
    body.resize(20, 1);
    body
}

/// The largest address space that this process has had, in bytes; zero if the system does not
/// report it.
fn address_space_peak() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmPeak:"));
    let kib = line.and_then(|line| line.trim().strip_suffix("kB")?.trim().parse::<usize>().ok());
    kib.unwrap_or(0) << 10
}

const ALONE: &str = "TEST_RUNS_ALONE";

#[test]
fn a_claimed_gibibyte_in_twenty_bytes_allocates_nothing() {
    // Each thread that the other tests start reserves 64 MiB for its allocations, so this test needs its own process.
    if env::var_os(ALONE).is_none() {
        let mut alone = Command::new(env::current_exe().unwrap());
        alone.env(ALONE, "1").args(["--exact", thread::current().name().unwrap()]);
        let printed = String::from_utf8(alone.output().unwrap().stdout).unwrap();
        assert!(printed.contains("ok. 1 passed"), "{printed}");
        return;
    }
    // Just below the limit of a record. bincode's own deserializer would allocate the claimed
    // length.
    let claimed = (1 << 30) - 64;
    let body = claim(claimed);
    let left = body.len() - 5;
    let overclaimed = DecodeError::Overclaimed { claimed, left };
    let before = address_space_peak();
    assert_eq!(decode::<Bytes>(&body), Err(overclaimed.clone()));
    assert_eq!(decode::<String>(&body), Err(overclaimed.clone()));
    assert_eq!(decode::<Vec<u8>>(&body), Err(overclaimed.clone()));
    assert_eq!(decode::<Vec<[u64; 16]>>(&body), Err(overclaimed.clone()));
    assert_eq!(decode::<BTreeMap<u64, u64>>(&body), Err(overclaimed));
    assert!(address_space_peak() - before < 1 << 29);
}

#[test]
fn a_claimed_length_above_the_input_is_refused() {
    for claimed in [16, 1 << 20, 1 << 32, 1 << 62, u64::MAX - 1, u64::MAX] {
        let body = claim(claimed);
        assert!(matches!(
            decode::<Bytes>(&body),
            Err(DecodeError::Overclaimed { .. }) | Err(DecodeError::Trailing { .. })
        ));
        assert!(decode::<String>(&body).is_err());
        assert!(decode::<Vec<Vec<Bytes>>>(&body).is_err());
        assert!(decode::<BTreeMap<String, Bytes>>(&body).is_err());
        let mut entries = encode(&3_u32).unwrap();
        entries.extend_from_slice(&body);
        assert!(decode::<Record>(&entries).is_err());
    }
}

/// Fails if the deserializer copies bytes, or gives a size hint above the number of elements.
#[derive(Debug)]
struct Probe<const BYTES: bool>;

impl<'de, const BYTES: bool> Deserialize<'de> for Probe<BYTES> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let visitor = ProbeVisitor::<BYTES>(PhantomData);
        if BYTES {
            deserializer.deserialize_byte_buf(visitor)
        } else {
            deserializer.deserialize_seq(visitor)
        }
    }
}

struct ProbeVisitor<const BYTES: bool>(PhantomData<Probe<BYTES>>);

impl<'de, const BYTES: bool> Visitor<'de> for ProbeVisitor<BYTES> {
    type Value = Probe<BYTES>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("borrowed bytes or a sequence with a correct size hint")
    }

    fn visit_borrowed_bytes<E>(self, _: &'de [u8]) -> Result<Self::Value, E> {
        Ok(Probe)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        assert_eq!(items.size_hint(), Some(3), "collections allocate memory for the size hint");
        while items.next_element::<u8>()?.is_some() {}
        Ok(Probe)
    }
}

#[test]
fn byte_strings_are_not_copied_and_size_hints_are_checked() {
    decode::<Probe<true>>(&[3, 1, 2, 3]).unwrap();
    decode::<Probe<false>>(&[3, 1, 2, 3]).unwrap();
    assert_eq!(
        decode::<Probe<false>>(&[4, 1, 2, 3]).unwrap_err(),
        DecodeError::Overclaimed { claimed: 4, left: 3 }
    );
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Chain(Option<Box<Self>>);

#[test]
fn deep_nesting_is_refused_without_a_stack_overflow() {
    assert_eq!(decode::<Chain>(&[1; 1 << 20]), Err(DecodeError::TooDeep { limit: 128 }));
    let mut shallow = vec![1; 40];
    shallow.push(0);
    assert!(decode::<Chain>(&shallow).is_ok());
}

#[test]
fn a_long_sequence_of_elements_without_bytes_is_refused() {
    let endless = encode(&u64::MAX).unwrap();
    assert!(matches!(decode::<Vec<()>>(&endless), Err(DecodeError::Overclaimed { .. })));
}

#[test]
fn more_bytes_after_the_value_are_an_error() {
    let mut bytes = encode(&7_u64).unwrap();
    bytes.push(0);
    assert_eq!(decode::<u64>(&bytes), Err(DecodeError::Trailing { extra: 1 }));
    assert_eq!(decode::<u64>(&[]), Err(DecodeError::Truncated));
}

/// bincode's own limit counts 8 bytes for each of these numbers and would refuse them.
#[test]
fn a_value_within_the_limit_can_be_encoded_and_decoded() {
    let many = vec![1_u64; Limit::Datagram.bytes() - 3];
    let bytes = Limit::Datagram.encode(&many).unwrap();
    assert_eq!(bytes.len(), Limit::Datagram.bytes());
    assert_eq!(Limit::Datagram.decode::<Vec<u64>>(&bytes).unwrap(), many);
    let config = bincode::config::standard().with_limit::<0x1_0000>();
    assert!(bincode::serde::decode_from_slice::<Vec<u64>, _>(&bytes, config).is_err());
}

#[test]
fn a_value_beyond_the_limit_is_refused_by_encoder_and_decoder() {
    for limit in [Limit::Handshake, Limit::Datagram, Limit::Client, Limit::Message] {
        let large = Bytes::from(vec![0; limit.bytes()]);
        let mut out = vec![1, 2, 3];
        assert!(limit.encode_into(&large, &mut out).is_err());
        assert_eq!(out, [1, 2, 3]);
        let bytes = encode(&large).unwrap();
        let length = bytes.len();
        let limit_bytes = limit.bytes();
        let refused = DecodeError::TooLong { length, limit: limit_bytes };
        assert_eq!(limit.decode::<Bytes>(&bytes), Err(refused));
    }
    let mut out = vec![1, 2, 3];
    let large = Bytes::from(vec![0; Limit::Datagram.bytes()]);
    assert!(encode_frame(FrameKind::Datagram, ClusterId(7), &large, &mut out).is_err());
    assert!(FrameHeader::new(FrameKind::Hello, ClusterId(7)).encode_raw(&large, &mut out).is_err());
    assert_eq!(out, [1, 2, 3]);
}

#[test]
fn a_frame_with_a_claimed_length_beyond_the_limit_is_refused_by_its_header() {
    let mut header = Vec::new();
    encode_frame(FrameKind::Message, ClusterId(7), &(), &mut header).unwrap();
    header[16..20].copy_from_slice(&u32::MAX.to_le_bytes());
    let mut decoder = FrameDecoder::new(ClusterId(7));
    decoder.open(1);
    decoder.push(&header);
    let refused = FrameError::TooLong { length: u32::MAX as usize, limit: 8 << 20 };
    assert_eq!(decoder.next_frame(), Err(refused.clone()));
    // The decoder keeps the error and discards all further bytes.
    assert_eq!(decoder.push(&[0; 999]), 999);
    assert_eq!(decoder.next_frame(), Err(refused));
}

#[test]
fn before_the_handshake_the_buffer_has_the_size_of_a_hello() {
    let mut decoder = FrameDecoder::new(ClusterId(7));
    let flood = vec![b'q'; 1 << 20];
    assert_eq!(decoder.push(&flood), HEADER_BYTES + 4096);
    assert_eq!(decoder.next_frame(), Err(FrameError::BadMagic));

    let mut decoder = FrameDecoder::new(ClusterId(7));
    let mut frame = Vec::new();
    encode_frame(FrameKind::Message, ClusterId(7), &Bytes::from(vec![0; 9000]), &mut frame)
        .unwrap();
    decoder.push(&frame);
    assert_eq!(decoder.next_frame(), Err(FrameError::TooLong { length: 9003, limit: 4096 }));
    frame.clear();
    encode_frame(FrameKind::Message, ClusterId(7), &(), &mut frame).unwrap();
    let mut decoder = FrameDecoder::new(ClusterId(7));
    decoder.push(&frame);
    let kind = FrameKind::Message;
    assert_eq!(decoder.next_frame(), Err(FrameError::Unexpected { kind }));
}

#[test]
fn gossip_and_clients_are_accepted_before_the_handshake_only_if_enabled() {
    let frame = |head: FrameHeader| {
        let mut bytes = Vec::new();
        head.encode(&5_u8, &mut bytes).unwrap();
        bytes
    };
    let with_gossip = || {
        let mut decoder = FrameDecoder::new(ClusterId(7));
        decoder.admit_gossip();
        decoder
    };
    for kind in FrameKind::ALL {
        let mut decoder = with_gossip();
        decoder.push(&frame(FrameHeader::new(kind, ClusterId(7))));
        let admitted = kind.is_handshake() || kind.is_gossip();
        assert_eq!(decoder.next_frame().is_ok(), admitted, "{kind:?}");
    }
    // Before the client's handshake, only client frames with version 0 are allowed.
    for (version, admitted) in [(0, true), (1, false)] {
        let mut decoder = FrameDecoder::new(ClusterId(7));
        decoder.admit_clients();
        decoder.push(&frame(FrameHeader {
            version,
            ..FrameHeader::new(FrameKind::Client, ClusterId(7))
        }));
        assert_eq!(decoder.next_frame().is_ok(), admitted, "{version}");
    }
    let mut decoder = with_gossip();
    decoder.push(&frame(FrameHeader {
        version: 9,
        ..FrameHeader::new(FrameKind::Sealed, ClusterId(7))
    }));
    assert_eq!(decoder.next_frame().unwrap_err().reason(), "bad_version");
    assert_eq!(with_gossip().push(&[b'q'; 1 << 20]), HEADER_BYTES + 4096);
}

#[test]
fn decode_frame_accepts_exactly_one_frame() {
    let mut bytes = Vec::new();
    encode_frame(FrameKind::Datagram, ClusterId(7), &5_u8, &mut bytes).unwrap();
    let versions = quorate_wire::Versions::SUPPORTED;
    for cut in 0..bytes.len() {
        assert!(decode_frame(&bytes[..cut], ClusterId(7), versions).is_err());
    }
    bytes.push(0);
    assert_eq!(decode_frame(&bytes, ClusterId(7), versions), Err(FrameError::WrongLength));
}
