//! Golden tests of the encoding of version 1. Do not edit the expected bytes: a change would break
//! running clusters and existing journals. Add a new version instead.

use std::fmt::{Debug, Write};

use bytes::Bytes;
use quorate_core::{
    Ballot, BootEpoch, BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId,
    ClusterTime, Configuration, DiskId, Entry, Identity, LeaseTiming, LogId, LogIndex, Member,
    MemberKind, Payload, Record, RolledBackEntries, Snapshot, StateDigest, Term,
};
use quorate_wire::{
    ClientGreeting, ClientHello, ClientRefusal, ClientToken, ClientWelcome, FrameHeader, FrameKind,
    Refusal, Versions, Welcome, decode, decode_frame, encode, encode_frame,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::samples::{LEASE, hello, node};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("writing to a string cannot fail");
        text
    })
}

fn unhex(text: &str) -> Vec<u8> {
    let text: String = text.split_whitespace().collect();
    let pairs = (0..text.len()).step_by(2);
    pairs.map(|at| u8::from_str_radix(&text[at..at + 2], 16).expect("two hex digits")).collect()
}

/// Checks that the value encodes to these bytes, and that the bytes decode to the value.
#[track_caller]
fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T, golden: &str) {
    let golden = unhex(golden);
    assert_eq!(hex(&encode(value).expect("a sample has an encoding")), hex(&golden), "{value:?}");
    assert_eq!(decode::<T>(&golden).as_ref(), Ok(value));
}

#[track_caller]
fn check_frame<T: Serialize>(head: FrameHeader, body: &T, golden: &str) {
    let golden = unhex(golden);
    let mut bytes = Vec::new();
    head.encode(body, &mut bytes).expect("a sample has an encoding");
    assert_eq!(hex(&bytes), hex(&golden));
    let versions = Versions { min: head.version, max: head.version };
    let frame = decode_frame(&golden, CLUSTER, versions).expect("the golden frame is valid");
    assert_eq!(frame.head, head);
    assert_eq!(frame.body, encode(body).expect("a sample has an encoding"));
}

const CLUSTER: ClusterId = ClusterId(0x0011_2233_4455_6677_0123_4567_89ab_cdef);

fn member(kind: MemberKind, priority: u8, address: &str) -> Member {
    Member { kind, priority, address: address.to_owned(), disk: DiskId(9) }
}

fn configuration() -> Configuration {
    let members = [
        (node("a"), member(MemberKind::Voter, 100, "a:1")),
        (node("b"), member(MemberKind::Learner, 0, "")),
        (node("c"), member(MemberKind::Observer, 255, "")),
        (node("d"), member(MemberKind::Witness, 1, "")),
    ];
    let outgoing = [(node("a"), member(MemberKind::Voter, 100, "a:1"))];
    Configuration {
        members: members.into(),
        outgoing: Some(outgoing.into()),
        removed: vec![node("z")],
    }
}

#[test]
fn w4_the_encoding_of_frames_never_changes() {
    for (kind, golden) in FrameKind::ALL.into_iter().zip(FRAMES) {
        check_frame(FrameHeader::new(kind, CLUSTER), &0x1234_u64, golden);
    }
    let mut head = FrameHeader::new(FrameKind::Message, ClusterId::NONE);
    head.version = 2;
    head.features = 0x0021;
    check_frame(head, &"hi", FEATURES);
    let mut whole = Vec::new();
    encode_frame(FrameKind::Message, CLUSTER, &0x1234_u64, &mut whole).unwrap();
    assert_eq!(hex(&whole), FRAMES[3].replace(' ', ""));
}

#[test]
fn w4_the_encoding_of_the_handshake_never_changes() {
    check(
        &hello("a"),
        "0102 0473686f70 feefcdab89674523017766554433221100 0161 03 fb5cd1 61 fc000e2707 fb1027 \
         06613a37393436 \
         00 00",
    );
    let welcome = Welcome {
        version: 1,
        node: node("b"),
        boot: BootEpoch(300),
        disk: DiskId(0xd15c),
        instance: u64::MAX,
        cluster: CLUSTER,
        more: Bytes::from_static(b"x"),
    };
    check(
        &welcome,
        "01 0162 fb2c01 fb5cd1 fdffffffffffffffff feefcdab89674523017766554433221100 0178",
    );
}

#[test]
fn w4_the_encoding_of_refusals_never_changes() {
    let one = Versions { min: 1, max: 1 };
    let two = Versions { min: 2, max: 3 };
    check(&Refusal::DuplicateId { node: node("a"), address: "h:1".to_owned() }, "00 0161 03683a31");
    check(&Refusal::Itself, "01");
    check(
        &Refusal::ForeignCluster { ours: CLUSTER, theirs: ClusterId(1) },
        "02 feefcdab89674523017766554433221100 01",
    );
    check(
        &Refusal::ForeignName { ours: "x".to_owned(), theirs: "yz".to_owned() },
        "03 0178 02797a",
    );
    check(&Refusal::NoCommonVersion { ours: two, theirs: one }, "04 0203 0101");
    check(&Refusal::Overloaded { connections: 512 }, "05 fb0002");
    check(&Refusal::Other { text: "why".to_owned() }, "06 03776879");
    check(
        &Refusal::ForeignLease { ours: LEASE, theirs: LeaseTiming::NONE },
        "07 fc000e2707 fb1027 00 00",
    );
}

#[test]
fn w4_the_encoding_of_the_client_handshake_never_changes() {
    let one = Versions { min: 1, max: 1 };
    let two = Versions { min: 2, max: 3 };
    let hello = ClientHello {
        versions: two,
        cluster_name: "shop".to_owned(),
        cluster: CLUSTER,
        token: ClientToken::new("t0"),
        more: Bytes::new(),
    };
    check(&hello, "0203 0473686f70 feefcdab89674523017766554433221100 027430 00");
    let node = node("b");
    let more = Bytes::from_static(b"x");
    check(
        &ClientGreeting::Welcome(ClientWelcome { version: 1, node, cluster: CLUSTER, more }),
        "00 01 0162 feefcdab89674523017766554433221100 0178",
    );
    let refused = |refusal, golden| check(&ClientGreeting::Refused(refusal), golden);
    refused(ClientRefusal::WrongToken, "01 00");
    refused(ClientRefusal::NoCommonVersion { ours: two, theirs: one }, "01 01 0203 0101");
    let ours = "x".to_owned();
    let theirs = "yz".to_owned();
    refused(ClientRefusal::ForeignName { ours, theirs }, "01 02 0178 02797a");
    refused(
        ClientRefusal::ForeignCluster { ours: CLUSTER, theirs: ClusterId(1) },
        "01 03 feefcdab89674523017766554433221100 01",
    );
    refused(ClientRefusal::NoCluster, "01 04");
    refused(ClientRefusal::Overloaded { connections: 512 }, "01 05 fb0002");
    refused(ClientRefusal::Other { text: "why".to_owned() }, "01 06 03776879");
}

#[test]
fn w4_the_encoding_of_journal_records_never_changes() {
    check(
        &Record::Identity(Identity {
            node: node("a"),
            cluster: CLUSTER,
            boot: BootEpoch(2),
            disk: DiskId(0xd15c),
            lease: LEASE,
        }),
        "00 0161 feefcdab89674523017766554433221100 02 fb5cd1 fc000e2707 fb1027",
    );
    check(&Record::Ballot(Ballot { term: Term(251), vote: Some(node("b")) }), "01 fbfb00 010162");
    check(&Record::Ballot(Ballot::default()), "01 00 00");
    let ballot = |round| BootstrapBallot { round, priority: 100, proposer: Some(node("c")) };
    let proposal = BootstrapProposal { cluster: ClusterId(9), configuration: configuration() };
    check(
        &Record::BootstrapPromise(BootstrapPromise {
            promised: ballot(70_000),
            accepted: Some((ballot(3), proposal)),
        }),
        "02 fc70110100 64 010163 01 03 64 010163 09 \
         040161006403613a3109016201000009016302ff0009 0164030100 09 01010161006403613a3109 01017a",
    );
    check(&Record::BootstrapPromise(BootstrapPromise::default()), "02 00 00 00 00");
    let entry =
        |index, payload| Entry { id: LogId::new(5, index), time: ClusterTime(1 << 40), payload };
    let entries = vec![
        entry(1, Payload::Noop),
        entry(2, Payload::Command(Bytes::from_static(b"set"))),
        entry(3, Payload::Configuration(configuration())),
    ];
    check(
        &Record::Entries(entries),
        "03 03 0501 fd0000000000010000 00 0502 fd0000000000010000 01 03736574 0503 \
         fd0000000000010000 02 040161006403613a3109016201000009016302ff0009 0164030100 09 \
         01010161006403613a3109 01017a",
    );
    check(&Record::Commit(LogIndex(65_536)), "04 fc00000100");
    let snapshot = Snapshot {
        last: LogId::new(5, 3),
        time: ClusterTime(7),
        configuration: configuration(),
        state: Bytes::from_static(b"\x00\xff"),
    };
    check(
        &Record::Snapshot(snapshot),
        "05 0503 07 040161006403613a3109016201000009016302ff0009 0164030100 09 \
         01010161006403613a3109 01017a 0200ff",
    );
    let rejected = RolledBackEntries {
        at: LogId::new(6, 2),
        entries: vec![entry(2, Payload::Command(Bytes::from_static(b"set")))],
    };
    check(&Record::Rejected(rejected), "06 0602 01 0502 fd0000000000010000 01 03736574");
    check(&Record::Settled(LogId::new(6, 2)), "07 0602");
    let digest = StateDigest { index: LogIndex(3), digest: 4 };
    check(
        &Record::Entries(vec![entry(4, Payload::Compare(Some(digest)))]),
        "03 01 0504 fd0000000000010000 04 010304",
    );
}

/// One frame of each kind, in the order of [`FrameKind::ALL`].
const FRAMES: [&str; 7] = [
    "71727465 0001 0000 98abfecd54673201 03000000 50f51933 fb3412",
    "71727465 0002 0000 98abfecd54673201 03000000 2df3a222 fb3412",
    "71727465 0003 0000 98abfecd54673201 03000000 06f1cb2d fb3412",
    "71727465 0104 0000 98abfecd54673201 03000000 30b3efb8 fb3412",
    "71727465 0105 0000 98abfecd54673201 03000000 1bb186b7 fb3412",
    "71727465 0106 0000 98abfecd54673201 03000000 66b73da6 fb3412",
    "71727465 0107 0000 98abfecd54673201 03000000 4db554a9 fb3412",
];

/// A frame with version 2, with features and without a cluster.
const FEATURES: &str = "71727465 0204 2100 0000000000000000 03000000 ee1e7ea6 026869";
