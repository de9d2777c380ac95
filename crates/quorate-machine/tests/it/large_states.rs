//! A node with a large state never stops its loop for long: the driver encodes and decodes the state.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    ClusterTime, Configuration, Entry, Instant, LogId, LogIndex, LogView as _, Payload, Recovered,
    Snapshot, Term,
};
use quorate_kv::{Answer, Command, Op, Request};
use quorate_machine::internal::copy_state;
use quorate_machine::{BackgroundWork, Effect, NodeEvent, NodeInput, PeerMessage};
use quorate_replication::{Config, ConsistencyLevel as Level, Message as Log, SnapshotHead};

use crate::stock::stock;
use crate::test_node::{LATE, TestNode, id};

const MIB: usize = 1 << 20;

/// Sets one of 9 keys to a value of 1 MiB.
fn large_set(number: u8) -> Command {
    let key = format!("k{}", number % 9).into();
    let value = vec![number; MIB].into();
    Command { tag: None, op: Op::Set { key, value } }
}

/// Writes 9 values of 1 MiB twice. The log then wants a snapshot.
fn leader_with_a_large_state() -> TestNode {
    let config = Config { compact_log_bytes: 17 << 20, ..Config::default() };
    let mut node = TestNode::with(&["a"], config);
    node.sync();
    node.run_until(Instant::from_millis(1_000), true);
    for number in 0..18 {
        let command = large_set(number);
        node.now += Duration::from_millis(1);
        node.ask(number.into(), LATE, Request::Write { command, level: Level::Quorum });
        node.run_until(node.now, true);
        assert!(matches!(node.answers(number.into())[..], [Answer::Written { .. }]));
    }
    node
}

fn snapshot_of_a_leader() -> Snapshot {
    let node = leader_with_a_large_state();
    let image = node.effects.iter().find_map(|effect| match effect {
        Effect::Encode(image) => Some(image.clone()),
        _ => None,
    });
    image.expect("one is wanted").encode().expect("it is within the limits")
}

impl TestNode {
    /// b sends a large snapshot. Returns the state that the driver must decode.
    fn receive_snapshot(&mut self, snapshot: &Snapshot) -> BackgroundWork {
        self.effects.clear();
        let term = snapshot.last.term;
        let head = SnapshotHead::of(snapshot);
        for (number, data) in snapshot.state.chunks(MIB).enumerate() {
            let offset = (number * MIB) as u64;
            let data = Bytes::copy_from_slice(data);
            let head = head.clone();
            let chunk = Log::SnapshotChunk { term, attempt: 1, head, offset, data };
            self.receive("b", PeerMessage::Replication(chunk));
        }
        let decoding = self.effects.iter().find_map(|effect| match effect {
            Effect::Decode(state) => Some(state.clone()),
            _ => None,
        });
        decoding.expect("a large state is decoded apart")
    }
}

#[test]
fn a_large_state_is_encoded_outside_of_the_loop() {
    let mut node = leader_with_a_large_state();
    let is_encoding = |effect: &&Effect| matches!(effect, Effect::Encode(_));
    assert_eq!(node.effects.iter().filter(is_encoding).count(), 1);
    assert_eq!(node.node.log().snapshot(), None, "nothing was waited for");
    let snapshot = snapshot_of_a_leader();
    node.handle(NodeInput::Encoded(snapshot.clone()));
    assert_eq!(node.node.log().snapshot(), Some(&snapshot));
    // A late snapshot changes nothing.
    node.handle(NodeInput::Encoded(snapshot));
}

#[test]
fn a_large_state_is_decoded_outside_of_the_loop_and_then_the_log_goes_on() {
    let snapshot = snapshot_of_a_leader();
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.sync();
    let term = snapshot.last.term;
    let last = snapshot.last;
    let decoding = node.receive_snapshot(&snapshot);
    // Meanwhile 5 more values of 1 MiB arrive.
    let entries: Vec<Entry> = (1..=5)
        .map(|number| {
            let payload = quorate_wire::encode(&large_set(number)).expect("it is small enough");
            Entry {
                id: LogId { term, index: LogIndex(last.index.0 + u64::from(number)) },
                time: ClusterTime(snapshot.time.0 + u64::from(number)),
                payload: Payload::Command(payload.into()),
            }
        })
        .collect();
    let tip = LogIndex(last.index.0 + 5);
    let append = Log::Append { term, prev: last, commit: tip, attempt: 2, entries };
    node.receive("b", PeerMessage::Replication(append));
    assert_eq!((node.node.log().commit(), node.node.applied()), (tip, LogId::new(0, 1)));

    node.handle(NodeInput::Decoded(decoding.run()));
    let installed = NodeEvent::Installed { last };
    assert!(node.effects.contains(&Effect::Event(installed)));
    assert!(node.node.applied().index < tip, "5 MiB are too much for one turn");
    node.run_until(node.now + Duration::from_millis(1), true);
    assert_eq!(node.node.applied().index, tip);
    let value = node.node.store().get(b"k5").expect("it is set").value;
    assert_eq!(value, vec![5; MIB]);
    assert_eq!(node.node.voter().leader(), Some(&id("b")));
    assert_eq!(node.node.voter().term(), Term(1));

    // The next snapshot replaces a large state, which takes time to drop.
    let next = Snapshot { last: LogId { term, index: tip.next() }, ..snapshot };
    let decoding = node.receive_snapshot(&next);
    node.handle(NodeInput::Decoded(decoding.run()));
    assert_eq!(node.node.applied(), next.last);
    assert!(node.effects.iter().any(|effect| matches!(effect, Effect::Discard(_))));
}

#[test]
fn a_replaced_state_machine_is_dropped_outside_of_the_loop_even_without_keys() {
    let setup = |names: &[&str]| {
        TestNode::setup_of(Configuration::of_voters(names.iter().map(|name| id(name))))
    };
    let mut leader = TestNode::start_with(setup(&["a"]), Some(stock()), &Recovered::default());
    leader.run_until(Instant::from_millis(3_000), true);
    let snapshot = copy_state(&leader.node).unwrap().encode().unwrap();

    let mut node =
        TestNode::start_with(setup(&["a", "b", "c"]), Some(stock()), &Recovered::default());
    node.sync();
    for index in [100, 200] {
        let last = LogId::new(1, index);
        let configuration = node.node.log().configuration().clone();
        let head = SnapshotHead::of(&Snapshot { last, configuration, ..snapshot.clone() });
        let data = snapshot.state.clone();
        let chunk = Log::SnapshotChunk { term: last.term, attempt: 1, head, offset: 0, data };
        node.receive("b", PeerMessage::Replication(chunk));
        assert!(node.node.applied() == last && node.node.own_state().is_some());
    }
    assert!(node.effects.iter().any(|effect| matches!(effect, Effect::Discard(_))));
}

#[test]
fn a_restart_keeps_only_the_newest_changes_of_a_long_log() {
    const WRITES: u64 = 20_000;
    let members = Payload::Configuration(Configuration::of_voters([id("a")]));
    let command =
        Command { tag: None, op: Op::Set { key: "k".into(), value: vec![0; 1_024].into() } };
    let write = Payload::Command(quorate_wire::encode(&command).expect("a command").into());
    let payloads = [members].into_iter().chain((0..WRITES).map(|_| write.clone()));
    let entry =
        |(index, payload)| Entry { id: LogId::new(1, index), time: ClusterTime::ZERO, payload };
    let entries = (1..).zip(payloads).map(entry).collect();
    let recovered = Recovered { entries, commit: LogIndex(WRITES + 1), ..Recovered::default() };

    let node = TestNode::without_cluster(1, &[], &recovered);
    let changes = node.effects.iter().filter_map(|effect| match effect {
        Effect::Changed(changes) => Some(changes),
        _ => None,
    });
    let revisions: Vec<u64> = changes.flatten().map(|change| change.revision.0).collect();
    assert!((4_096..8_192).contains(&revisions.len()), "{}", revisions.len());
    assert!(revisions.iter().copied().eq(WRITES + 1 - revisions.len() as u64..=WRITES));
}
