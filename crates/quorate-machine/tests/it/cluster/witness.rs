//! Witness: a member that votes but holds no data.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    ClusterTime, Configuration, Entry, Instant, LogId, LogIndex, LogView as _, MemberKind, Outbox,
    Payload, Recovered, Snapshot, Term,
};
use quorate_election::Message as Vote;
use quorate_kv::{Answer, Command, Found, Op, Query, ReadLevel, Request, Revision};
use quorate_machine::{Effect, NodeError, NodeMachine, PeerMessage};
use quorate_replication::Message as Log;

use crate::requests::confirmed_reads::confirming;
use crate::test_node::{LATE, TestNode, id};

/// `a` is the witness of `b` and `c`.
fn members() -> Configuration {
    let mut members = Configuration::of_voters(["a", "b", "c"].map(id));
    members.members.get_mut(&id("a")).expect("it is one of them").kind = MemberKind::Witness;
    members
}

/// The witness `a`, which follows `b`.
fn witness(recovered: &Recovered) -> TestNode {
    let mut setup = TestNode::setup_of(members());
    setup.tags.kind = MemberKind::Witness;
    let mut node = TestNode::start(setup, recovered);
    node.connect("b");
    node.follow("b", Term(1));
    node
}

/// A new witness, which compacts its log after 4 entries.
fn compacting_witness() -> TestNode {
    let mut setup = TestNode::setup_of(members());
    setup.tags.kind = MemberKind::Witness;
    setup.replication.compact_log_entries = 4;
    let mut node = TestNode::start(setup, &Recovered::default());
    node.connect("b");
    node
}

fn append(prev: LogId, commit: u64, count: u64) -> PeerMessage {
    let entry = |n| Entry {
        id: LogId::new(1, prev.index.0 + 1 + n),
        time: ClusterTime(1),
        payload: Payload::Withheld,
    };
    let entries = (0..count).map(entry).collect();
    let commit = LogIndex(commit);
    PeerMessage::Replication(Log::Append { term: Term(1), prev, commit, attempt: 1, entries })
}

#[test]
fn k3_a_witness_forwards_every_read_to_the_leader() {
    let mut node = witness(&Recovered::default());
    node.receive("b", append(LogId::new(0, 1), 3, 2));
    node.sync();
    assert_eq!((node.node.log().commit(), node.node.applied()), (LogIndex(3), LogId::ZERO));
    let levels = [
        (ReadLevel::Local, ReadLevel::Lease),
        (ReadLevel::Bounded { max_age_ms: 60_000, max_entries: 0 }, ReadLevel::Lease),
        (ReadLevel::Session { seen: Revision(0) }, confirming(1)),
        (ReadLevel::Lease, ReadLevel::Lease),
        (ReadLevel::Linearizable, confirming(1)),
    ];
    for (number, (asked, wanted)) in levels.into_iter().enumerate() {
        let number = number as u64 + 1;
        let query = Query::Get { key: Bytes::from_static(b"k") };
        node.effects.clear();
        node.ask(number, LATE, Request::Read { query: query.clone(), level: asked });
        assert!(node.answers(number).is_empty(), "{asked:?}");
        let (question, request) = node.forwards("b")[0];
        assert_eq!(*request, Request::Read { query, level: wanted });
        let answer = Answer::Found { found: Found::Item(None), revision: Revision(9) };
        node.receive("b", PeerMessage::Answer { id: question, answer: answer.clone() });
        assert_eq!(node.answers(number), [&answer]);
    }
}

#[test]
fn x13_a_witness_keeps_entries_without_commands_and_compacts_them() {
    let mut node = compacting_witness();
    node.receive("b", append(LogId::new(0, 1), 6, 5));
    node.sync();
    let snapshot = node.node.log().snapshot().expect("it is compacted");
    assert_eq!((snapshot.last, snapshot.state.len()), (LogId::new(1, 6), 0));
    assert_eq!(snapshot.configuration, members());
    // It restarts from this snapshot, and never campaigns, even without a leader.
    let recovered = Recovered { snapshot: Some(snapshot.clone()), ..Recovered::default() };
    let mut node = witness(&recovered);
    assert_eq!(node.node.log().tip(), LogId::new(1, 6));
    node.run_until(node.now + Duration::from_secs(5), true);
    let campaigns = |effect: &Effect| {
        let Effect::Send { message: PeerMessage::Election(vote), .. } = effect else {
            return false;
        };
        matches!(vote, Vote::PreVote { .. } | Vote::Vote { .. })
    };
    assert!(!node.effects.iter().any(campaigns));
}

/// Its locks depend on the format, and operators see it.
#[test]
fn a_witness_knows_the_format_also_after_it_has_compacted_its_log() {
    let mut node = compacting_witness();
    let mut message = append(LogId::new(0, 1), 6, 5);
    let PeerMessage::Replication(Log::Append { entries, .. }) = &mut message else {
        unreachable!("it appends entries")
    };
    entries[0].payload = Payload::Format3;
    entries[1].payload = Payload::Format4;
    node.receive("b", message);
    node.sync();
    let snapshot = node.node.log().snapshot().expect("it is compacted");
    assert_eq!(snapshot.last, LogId::new(1, 6));
    let recovered = Recovered { snapshot: Some(snapshot.clone()), ..Recovered::default() };
    assert_eq!(witness(&recovered).node.status().format, 4);
    assert_eq!(snapshot.without_state(), *snapshot);
}

#[test]
fn x13_a_data_directory_belongs_either_to_a_witness_or_to_a_data_node() {
    let start = |kind, recovered: &Recovered| {
        let mut setup = TestNode::setup_without_cluster(1, &[]);
        setup.tags.kind = kind;
        NodeMachine::new(setup, recovered, 1, Instant::from_millis(1), &mut Outbox::new()).err()
    };
    let op = Op::Set { key: Bytes::from_static(b"k"), value: Bytes::from_static(b"v") };
    let command = quorate_wire::encode(&Command { tag: None, op }).expect("it has an encoding");
    let with = |payload| {
        let first = Payload::Configuration(members());
        let entry = |id, payload| Entry { id, time: ClusterTime::ZERO, payload };
        let entries = vec![entry(LogId::new(0, 1), first), entry(LogId::new(1, 2), payload)];
        Recovered { entries, ..Recovered::default() }
    };
    let data = with(Payload::Command(command.into()));
    assert_eq!(start(MemberKind::Voter, &data), None);
    assert_eq!(start(MemberKind::Witness, &data), Some(NodeError::HoldsData));
    let names = with(Payload::Withheld);
    assert_eq!(start(MemberKind::Witness, &names), None);
    assert_eq!(start(MemberKind::Voter, &names), Some(NodeError::OfWitness));
    let last = LogId::new(1, 2);
    let time = ClusterTime::ZERO;
    let state = Bytes::new();
    let snapshot = Snapshot { last, time, configuration: members(), state };
    let head = Recovered { snapshot: Some(snapshot), ..Recovered::default() };
    assert_eq!(start(MemberKind::Witness, &head), None);
    assert_eq!(start(MemberKind::Voter, &head), Some(NodeError::OfWitness));
}
