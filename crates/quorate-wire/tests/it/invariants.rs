//! Property tests, one or more per invariant of the crate.

use bytes::Bytes;
use proptest::prelude::*;
use quorate_core::{ClusterId, Record};
use quorate_wire::{
    FrameDecoder, FrameError, FrameKind, Hello, Limit, Refusal, Versions, Welcome, confirm, decode,
    decode_datagram, decode_frame, encode, encode_frame, negotiate,
};
use serde::{Deserialize, Serialize};

use crate::samples::{AllTypes, all_types, bytes, hello, record};

const HOME: ClusterId = ClusterId(7);

/// Encodes a value and changes, removes or adds a few bytes. Such input gets further into the
/// decoder than random bytes.
fn damaged<T: Serialize>(value: &T, changes: &[(u8, usize, u8)]) -> Vec<u8> {
    let mut bytes = encode(value).expect("a sample has an encoding");
    for &(how, at, byte) in changes {
        let at = at % (bytes.len() + 1);
        match how % 3 {
            0 if at < bytes.len() => bytes[at] = byte,
            1 => bytes.truncate(at),
            _ => bytes.insert(at, byte),
        }
    }
    bytes
}

fn changes() -> impl Strategy<Value = Vec<(u8, usize, u8)>> {
    let byte = prop_oneof![any::<u8>(), 250..=255_u8];
    prop::collection::vec((any::<u8>(), any::<usize>(), byte), 0..4)
}

/// Decodes a stream that arrives in pieces of the lengths `cuts`. Returns the frames and the final
/// error.
fn frames(stream: &[u8], cuts: &[usize]) -> (Vec<(FrameKind, Bytes)>, Option<FrameError>) {
    let mut decoder = FrameDecoder::new(HOME);
    decoder.open(1);
    let mut frames = Vec::new();
    let mut left = stream;
    let mut cuts = cuts.iter().cycle();
    while !left.is_empty() {
        let piece = cuts.next().map_or(left.len(), |cut| left.len().min(*cut));
        let taken = decoder.push(&left[..piece]);
        left = &left[taken..];
        loop {
            match decoder.next_frame() {
                Ok(Some(frame)) => frames.push((frame.head.kind, frame.body)),
                Ok(None) => break,
                Err(error) => return (frames, Some(error)),
            }
        }
        assert!(decoder.room() > 0, "there is free space while no frame is complete");
    }
    (frames, None)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// Also checks that accepted input decodes to the same value as with bincode itself.
    #[test]
    fn w1_any_bytes_decode_to_a_value_or_an_error(
        noise in prop::collection::vec(any::<u8>(), 0..80),
        record in record(),
        all_types in all_types(),
        changes in changes(),
    ) {
        let config = bincode::config::standard().with_limit::<0x10_0000>();
        for bytes in [noise, damaged(&record, &changes), damaged(&all_types, &changes)] {
            let ours = decode::<Record>(&bytes);
            let twin = bincode::serde::decode_from_slice(&bytes, config);
            let twin = twin.ok().filter(|(_, read)| *read == bytes.len()).map(|(value, _)| value);
            prop_assert_eq!(ours.ok(), twin);
            let ours = decode::<AllTypes>(&bytes);
            let twin = bincode::serde::decode_from_slice(&bytes, config);
            let twin = twin.ok().filter(|(_, read)| *read == bytes.len());
            let twin: Option<AllTypes> = twin.map(|(value, _)| value);
            // Compared as text, because a float may be NaN.
            prop_assert_eq!(format!("{:?}", ours.ok()), format!("{twin:?}"));
            let _ = decode::<Hello>(&bytes);
            let _ = decode::<Welcome>(&bytes);
            let _ = decode::<Refusal>(&bytes);
            let _ = decode_datagram(&bytes);
        }
    }

    #[test]
    fn w1_a_damaged_stream_returns_only_frames_that_were_sent(
        bodies in prop::collection::vec(bytes(), 1..5),
        at in any::<prop::sample::Index>(),
        flip in 1..=255_u8,
        cuts in prop::collection::vec(1..70_usize, 1..5),
    ) {
        let mut stream = Vec::new();
        for body in &bodies {
            encode_frame(FrameKind::Message, HOME, body, &mut stream).unwrap();
        }
        let at = at.index(stream.len());
        stream[at] ^= flip;
        // If the damage increases a length within the limit, the decoder waits for more bytes
        // without an error.
        let (received, _) = frames(&stream, &cuts);
        prop_assert!(received.len() < bodies.len());
        for ((kind, body), sent) in received.iter().zip(&bodies) {
            prop_assert_eq!(*kind, FrameKind::Message);
            prop_assert_eq!(decode::<Bytes>(body), Ok(sent.clone()));
        }
    }

    #[test]
    fn w2_an_encoded_value_decodes_to_an_equal_value(record in record(), all_types in all_types()) {
        let bytes = encode(&record).unwrap();
        prop_assert_eq!(&bytes, &bincode::serde::encode_to_vec(&record, bincode::config::standard()).unwrap());
        prop_assert_eq!(decode::<Record>(&bytes), Ok(record));
        prop_assert_eq!(decode::<AllTypes>(&encode(&all_types).unwrap()), Ok(all_types));
    }

    #[test]
    fn w2_frames_are_decoded_wherever_the_stream_is_split(
        sent in prop::collection::vec((3..6_usize, record()), 0..5),
        cuts in prop::collection::vec(1..90_usize, 1..5),
    ) {
        let mut stream = Vec::new();
        for (kind, record) in &sent {
            encode_frame(FrameKind::ALL[*kind], HOME, record, &mut stream).unwrap();
        }
        let (received, error) = frames(&stream, &cuts);
        prop_assert_eq!(error, None);
        let received: Vec<_> = received
            .into_iter()
            .map(|(kind, body)| (kind, Limit::Message.decode::<Record>(&body).unwrap()))
            .collect();
        let sent: Vec<_> =
            sent.into_iter().map(|(kind, record)| (FrameKind::ALL[kind], record)).collect();
        prop_assert_eq!(received, sent);
    }

    #[test]
    fn w3_both_nodes_use_the_highest_common_version(
        a in (1..5_u8, 1..5_u8),
        b in (1..5_u8, 1..5_u8),
    ) {
        let mut one = hello("a");
        let mut two = hello("b");
        one.versions = Versions { min: a.0, max: a.1 };
        two.versions = Versions { min: b.0, max: b.1 };
        let both = |version: &u8| one.versions.contains(*version) && two.versions.contains(*version);
        let highest = (1..5_u8).filter(both).max();
        for (dials, answers) in [(&one, &two), (&two, &one)] {
            let answer = negotiate(answers, dials);
            prop_assert_eq!(answer.as_ref().ok().map(|welcome| welcome.version), highest);
            match answer {
                Ok(welcome) => prop_assert_eq!(confirm(dials, &welcome), Ok(welcome.version)),
                Err(refusal) => prop_assert_eq!(
                    refusal,
                    Refusal::NoCommonVersion { ours: answers.versions, theirs: dials.versions }
                ),
            }
        }
    }
}

/// The messages in version N.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
enum MessageN {
    Ping(u64),
}

/// The messages in version N + 1, with a new message and a new field.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
enum MessageN1 {
    Ping(u64, String),
    Pong,
}

#[test]
fn w3_nodes_of_two_successive_versions_work_together() {
    let mut old = hello("a");
    let mut new = hello("b");
    old.versions = Versions { min: 1, max: 1 };
    new.versions = Versions { min: 1, max: 2 };

    // The handshake is equal in all versions.
    let mut wire = Vec::new();
    encode_frame(FrameKind::Hello, new.cluster, &new, &mut wire).unwrap();
    let heard = decode_frame(&wire, old.cluster, old.versions).unwrap().read::<Hello>().unwrap();
    let welcome = negotiate(&old, &heard).unwrap();
    let version = confirm(&new, &welcome).unwrap();
    assert_eq!(version, 1);

    // The new node sends messages in the old version, and the old node decodes them.
    let mut head = quorate_wire::FrameHeader::new(FrameKind::Message, new.cluster);
    head.version = version;
    wire.clear();
    head.encode(&MessageN::Ping(9), &mut wire).unwrap();
    let frame = decode_frame(&wire, old.cluster, old.versions).unwrap();
    assert_eq!(frame.read(), Ok(MessageN::Ping(9)));

    // If the new node sends a message in the new version, the old node refuses it.
    head.version = 2;
    wire.clear();
    head.encode(&MessageN1::Ping(9, "later".to_owned()), &mut wire).unwrap();
    assert_eq!(
        decode_frame(&wire, old.cluster, old.versions).unwrap_err(),
        FrameError::BadVersion { theirs: 2, ours: old.versions }
    );
    let frame = decode_frame(&wire, new.cluster, new.versions).unwrap();
    assert_eq!(frame.read(), Ok(MessageN1::Ping(9, "later".to_owned())));
    wire.clear();
    head.encode(&MessageN1::Pong, &mut wire).unwrap();
    let frame = decode_frame(&wire, new.cluster, new.versions).unwrap();
    assert_eq!(frame.read(), Ok(MessageN1::Pong));
}
