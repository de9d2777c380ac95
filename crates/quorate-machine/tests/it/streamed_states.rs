//! A driver that streams large states: when the node writes one to the disk, and how it replaces one by the leader's.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::internal::is_detached;
use quorate_core::{
    ClusterTime, Configuration, Entry, Instant, LogId, LogIndex, LogView as _, Payload, Record,
    Snapshot, Term,
};
use quorate_election::Role;
use quorate_kv::{Answer, Command, Found, Limits, Op, Query, ReadLevel, Request, Revision};
use quorate_machine::internal::{
    Applier, DiskTask, StateToLoad, copy_state, encode_lazily, is_large, read_view,
    stream_large_states,
};
use quorate_machine::{Effect, NodeInput, PeerMessage, StateImage};
use quorate_replication::{Config, ConsistencyLevel, Message as Log, SnapshotHead};

use crate::scenarios::leader_of_three;
use crate::test_node::{LATE, TestNode, id, write};

const MIB: usize = 1 << 20;

/// With values of 1 MiB, this many keys make a state large.
const KEYS: u8 = 17;

fn set(key: u8, fill: u8, bytes: usize) -> Op {
    Op::Set { key: vec![b'k', key].into(), value: vec![fill; bytes].into() }
}

/// The leader's snapshot of the first `keys` keys, after the entry at `index`.
fn snapshot(keys: u8, fill: u8, index: u64) -> Snapshot {
    let mut state = Applier::new(Limits::default());
    for key in 0..keys {
        let command = quorate_wire::encode(&Command { tag: None, op: set(key, fill, MIB) });
        let payload = Payload::Command(command.expect("a command").into());
        let id = LogId::new(1, u64::from(key) + 1);
        state.apply(&Entry { id, time: ClusterTime::ZERO, payload }).expect("it is readable");
    }
    let members = Configuration::of_voters(["a", "b", "c"].map(id));
    state.reset(LogId::new(1, index), Revision(index), members);
    state.image().encode().expect("it fits")
}

/// What the driver makes of `image`.
fn encoded(image: StateImage) -> NodeInput {
    if is_large(&image) {
        NodeInput::Decoded(encode_lazily(image, drop).expect("it fits"))
    } else {
        NodeInput::Encoded(image.encode().expect("it fits"))
    }
}

fn follower() -> TestNode {
    let mut node = TestNode::new(&["a", "b", "c"]);
    stream_large_states(&mut node.node);
    node.sync();
    node.connect("b");
    node.follow("b", Term(1));
    node
}

impl TestNode {
    fn disk_tasks(&self) -> Vec<DiskTask> {
        let tasks = self.effects.iter().filter_map(|effect| match effect {
            Effect::Disk(task) => Some(task.clone()),
            _ => None,
        });
        tasks.collect()
    }

    /// `b` sends `snapshot`. Returns what the driver must load.
    fn stream_from_b(&mut self, snapshot: &Snapshot) -> StateToLoad {
        self.effects.clear();
        let head = SnapshotHead::of(snapshot);
        for (number, data) in snapshot.state.chunks(MIB).enumerate() {
            let offset = (number * MIB) as u64;
            let data = Bytes::copy_from_slice(data);
            let chunk =
                Log::SnapshotChunk { term: Term(1), attempt: 1, head: head.clone(), offset, data };
            self.receive("b", PeerMessage::Replication(chunk));
        }
        match self.disk_tasks().pop() {
            Some(DiskTask::Load(state)) => *state,
            other => panic!("{other:?}"),
        }
    }

    fn load(&mut self, state: StateToLoad, snapshot: &Snapshot) {
        self.handle(NodeInput::Decoded(state.load(Ok(&*snapshot.state))));
    }

    /// The first byte of the first key, if this node answers a read at `level` by itself.
    fn read_here(&mut self, level: ReadLevel) -> Option<u8> {
        self.effects.clear();
        self.ask(1, LATE, Request::Read { query: Query::Get { key: "k\0".into() }, level });
        match self.answers(1)[..] {
            [] => None,
            [Answer::Found { found: Found::Item(Some(item)), .. }] => Some(item.value[0]),
            ref other => panic!("{other:?}"),
        }
    }
}

#[test]
fn the_pieces_go_to_the_disk_before_the_record_and_the_acknowledgement_waits_for_both() {
    let snapshot = snapshot(KEYS, 1, 100);
    let mut node = follower();
    node.stream_from_b(&snapshot);
    let mut file = Vec::new();
    let mut is_installed = false;
    for effect in &node.effects {
        match effect {
            Effect::Disk(DiskTask::Receive(piece)) => file.extend_from_slice(&piece.data),
            Effect::Disk(other) => assert!(is_installed && matches!(other, DiskTask::Load(_))),
            Effect::Persist { record: Record::Snapshot(detached), .. } => {
                assert!(is_detached(detached) && file == snapshot.state);
                is_installed = true;
            }
            _ => {}
        }
    }
    let is_acknowledged = |node: &TestNode| {
        node.effects.iter().any(|effect| {
            matches!(
                effect,
                Effect::Send { message: PeerMessage::Replication(Log::Appended { .. }), .. }
            )
        })
    };
    assert!(is_installed && !is_acknowledged(&node));
    node.sync();
    assert!(is_acknowledged(&node));
}

#[test]
fn a_loading_node_has_freed_its_keys_and_neither_answers_from_them_nor_campaigns() {
    let old = snapshot(KEYS, 1, 100);
    let new = snapshot(KEYS, 2, 200);
    let mut node = follower();
    let state = node.stream_from_b(&old);
    node.load(state, &old);
    assert_eq!(node.read_here(ReadLevel::Local), Some(1));

    let state = node.stream_from_b(&new);
    node.sync();
    assert_eq!(node.node.store().bytes(), 0);
    assert!(read_view(&node.node).is_none() && copy_state(&node.node).is_none());
    for level in [ReadLevel::Local, ReadLevel::Session { seen: Revision(1) }] {
        assert_eq!(node.read_here(level), None);
        assert_eq!(node.forwards("b").len(), 1);
    }
    node.run_until(Instant::from_millis(3_000), true);
    assert_eq!(node.node.voter().role(), Role::Follower);
    let asks_for_votes = |node: &TestNode| {
        let is_request = |message: &_| matches!(message, quorate_election::Message::PreVote { .. });
        node.effects.iter().any(|effect| {
            matches!(effect, Effect::Send { message: PeerMessage::Election(it), .. } if is_request(it))
        })
    };
    assert!(!asks_for_votes(&node));

    node.load(state, &new);
    node.run_until(Instant::from_millis(6_000), true);
    assert!(asks_for_votes(&node));
    assert_eq!(node.node.store().get(b"k\0").unwrap().value[0], 2);
}

#[test]
fn local_reads_are_forwarded_until_the_state_is_as_new_as_the_last_response() {
    let [old, new] = [snapshot(KEYS, 1, 100), snapshot(KEYS, 2, 200)];
    for level in [ReadLevel::Local, ReadLevel::Session { seen: Revision::ZERO }] {
        let mut node = follower();
        let state = node.stream_from_b(&old);
        assert_eq!(node.read_here(level), None);
        let [(id, Request::Read { level: ReadLevel::Lease, .. })] = node.forwards("b")[..] else {
            panic!("{:?}", node.forwards("b"));
        };
        node.load(state, &old);
        let answer = Answer::Found { found: Found::Item(None), revision: Revision(200) };
        node.receive("b", PeerMessage::Answer { id, answer });

        assert_eq!(node.read_here(level), None);
        assert_eq!(node.forwards("b").len(), 1);
        assert_eq!(read_view(&node.node).unwrap().read(&Query::Revision, level, || node.now), None);
        let state = node.stream_from_b(&new);
        node.load(state, &new);
        assert_eq!(node.read_here(level), Some(2));
    }
}

#[test]
fn only_the_newest_snapshot_counts_whether_an_earlier_one_loads_or_fails() {
    let snapshots = [snapshot(KEYS, 1, 100), snapshot(KEYS, 2, 200), snapshot(KEYS, 3, 300)];
    let mut node = follower();
    let [first, second, third] = snapshots.each_ref().map(|it| node.stream_from_b(it));
    node.load(first, &snapshots[0]);
    node.handle(NodeInput::Decoded(second.load(Err::<&[u8], _>(io::Error::other("removed")))));
    assert!(node.node.failure().is_none() && read_view(&node.node).is_none());
    node.load(third, &snapshots[2]);
    assert_eq!(node.read_here(ReadLevel::Local), Some(3));
}

#[test]
fn a_node_stops_if_it_cannot_load_the_newest_snapshot() {
    let snapshot = snapshot(KEYS, 1, 100);
    let mut node = follower();
    let state = node.stream_from_b(&snapshot);
    node.handle(NodeInput::Decoded(state.load(Ok(&snapshot.state[..MIB]))));
    assert!(node.node.failure().unwrap().0.contains("cannot load the leader's snapshot"));
}

#[test]
fn a_large_state_goes_to_the_disk_only_when_that_halves_the_journal() {
    let mut node =
        TestNode::with(&["a"], Config { compact_log_bytes: 2 * MIB, ..Config::default() });
    stream_large_states(&mut node.node);
    node.sync();
    node.run_until(Instant::from_millis(1_000), true);
    // Returns the number of snapshots that were passed to the journal.
    let mut write_keys = |keys: std::ops::Range<u8>| {
        let mut stored = 0;
        for key in keys {
            node.effects.clear();
            node.ask(1, LATE, write(set(key, 1, MIB), ConsistencyLevel::Quorum));
            node.run_until(node.now + Duration::from_millis(1), true);
            for effect in std::mem::take(&mut node.effects) {
                let Effect::Encode(image) = effect else { continue };
                node.handle(encoded(image));
            }
            stored += node.disk_tasks().len();
        }
        (stored, node.node.log().bytes() / MIB)
    };
    let (stored, log_mib) = write_keys(0..48);
    assert!(stored == 0 && log_mib <= 8, "{stored} snapshots, a log of {log_mib} MiB");
    assert_eq!(write_keys(0..44).0, 0);
    assert_eq!(write_keys(0..20).0, 1);
    assert_eq!(write_keys(0..24).0, 0);
}

/// Its followers have the whole log. If each `is_loading`, they have applied almost nothing.
fn leader_of_large_state(is_loading: bool) -> TestNode {
    let mut node = leader_of_three(Config { compact_log_bytes: 2 * MIB, ..Config::default() });
    stream_large_states(&mut node.node);
    node.connect("b");
    let acknowledge_all = |node: &mut TestNode, commit| {
        let term = node.node.voter().term();
        let matched = node.node.log().tip().index;
        for follower in ["b", "c"] {
            let appended = Log::Appended { term, attempt: 1, matched, commit };
            node.receive(follower, PeerMessage::Replication(appended));
        }
        node.run_until(node.now + Duration::from_millis(1), true);
    };
    for key in 0..2 * KEYS {
        node.ask(1, LATE, write(set(key, 1, MIB), ConsistencyLevel::Quorum));
        node.run_until(node.now + Duration::from_millis(3), true);
        acknowledge_all(&mut node, LogIndex(1));
        for effect in std::mem::take(&mut node.effects) {
            if let Effect::Encode(image) = effect {
                node.handle(encoded(image));
            }
        }
    }
    assert!(node.node.log().snapshot().is_some_and(is_detached));
    if !is_loading {
        let commit = node.node.log().commit();
        acknowledge_all(&mut node, commit);
    }
    node
}

#[test]
fn a_stopping_leader_does_not_transfer_to_a_follower_that_is_still_loading() {
    for is_loading in [true, false] {
        let mut node = leader_of_large_state(is_loading);
        node.handle(NodeInput::Stop);
        assert_eq!(node.node.is_transferring_leadership(), !is_loading);
    }
}
