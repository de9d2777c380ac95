//! The start of formats 3 and 4, and the commands and snapshots that a node can read before and after it.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    BootEpoch, ClusterId, ClusterTime, Configuration, Entry, Identity, Instant, LeaseTiming, LogId,
    LogIndex, LogView as _, MemberKind, Outbox, Payload, Recovered, Snapshot,
};
use quorate_kv::{Answer, Command, Failure, LockOp, Op, Request};
use quorate_machine::{AutopilotConfig, NodeError, NodeMachine};
use quorate_replication::{Config, ConsistencyLevel};

use crate::cluster::members::{FIRST, Scene};
use crate::test_node::{DISK, LATE, TestNode, id, set};

/// The data directory of the only voter `a` with these entries, all committed.
fn data_dir(snapshot: Option<Snapshot>, payloads: &[Payload]) -> Recovered {
    let first = snapshot.as_ref().map_or(1, |snapshot| snapshot.last.index.0 + 1);
    let configuration = Payload::Configuration(Configuration::of_voters([id("a")]));
    let payloads = snapshot.is_none().then_some(&configuration).into_iter().chain(payloads);
    let entry = |(index, payload): (u64, &Payload)| Entry {
        id: LogId::new(9, index),
        time: ClusterTime(1 << 40),
        payload: payload.clone(),
    };
    let entries: Vec<Entry> = (first..).zip(payloads).map(entry).collect();
    let cluster = ClusterId(7);
    let boot = BootEpoch(1);
    let lease = LeaseTiming::NONE;
    Recovered {
        identity: Some(Identity { node: id("a"), cluster, boot, disk: DISK, lease }),
        commit: LogIndex(first + entries.len() as u64 - 1),
        snapshot,
        entries,
        ..Recovered::default()
    }
}

fn three_voters_in_format_2() -> Scene {
    let members = ["a", "b", "c"].map(|name| (name, MemberKind::Voter));
    Scene::start_on(&members, AutopilotConfig::default(), None, |configuration| {
        let mut recovered = data_dir(None, &[]);
        recovered.entries[0].id = LogId::new(0, 1);
        recovered.entries[0].payload = Payload::Configuration(configuration);
        recovered
    })
}

fn start(recovered: &Recovered) -> Result<NodeMachine, NodeError> {
    let setup = TestNode::setup_without_cluster(1, &[]);
    NodeMachine::new(setup, recovered, 1, Instant::from_millis(1), &mut Outbox::new())
}

/// The error of a refused start.
fn refusal(recovered: &Recovered) -> String {
    match start(recovered) {
        Err(NodeError::Snapshot(error)) => error.to_string(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn x23_a_format_begins_when_every_member_has_shown_that_it_reads_it() {
    let mut scene = three_voters_in_format_2();
    scene.older = ("c", 2);
    scene.start("b", FIRST, MemberKind::Voter);
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(10);
    let status = |scene: &Scene| {
        let status = scene.node.node.status();
        (status.format, status.format_3_waits_for)
    };
    assert_eq!(status(&scene), (2, vec![id("c")]));
    // Upgrade `c` twice.
    for (next, before) in [(3, 2), (4, 3)] {
        scene.kill("c");
        scene.older = ("c", next);
        scene.run(1);
        assert_eq!(status(&scene), (before, vec![id("c")]), "it is away");
        scene.start("c", FIRST, MemberKind::Voter);
        scene.run(2);
        let waits_for = if next == 3 { vec![id("c")] } else { vec![] };
        assert_eq!(status(&scene), (next, waits_for));
    }
    let log = scene.node.node.log();
    let begun = log.entries(LogIndex(1)..=log.tip().index);
    let begun: Vec<u32> = begun.filter_map(|entry| entry.payload.begins_format()).collect();
    assert_eq!(begun, [3, 4]);
}

/// A request for the free lock `x`, at a level that a lock does not wait for.
fn lock() -> Request {
    let name = Bytes::from("x");
    let owner = Bytes::from("a");
    let op = Op::Lock(LockOp::Acquire { name, owner, ttl_ms: 60_000, wait_ms: 0 });
    Request::Write { command: Command { tag: None, op }, level: ConsistencyLevel::Strong }
}

#[test]
fn x23_a_lock_command_waits_for_format_3() {
    let mut scene = three_voters_in_format_2();
    scene.older = ("c", 2);
    scene.start("b", FIRST, MemberKind::Voter);
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(3);
    let in_seconds = |scene: &Scene, seconds| scene.node.now + Duration::from_secs(seconds);
    scene.node.ask(1, in_seconds(&scene, 1), lock());
    scene.run(2);
    assert_eq!(scene.replies, [(1, Answer::Failed(Failure::OlderRelease))]);
    scene.node.ask(2, in_seconds(&scene, 60), lock());
    scene.run(2);
    assert_eq!(scene.replies.len(), 1, "it waits");
    // Upgrade `c`.
    scene.kill("c");
    scene.older.0 = "";
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(2);
    assert!(matches!(scene.replies[1..], [(2, Answer::Written { .. })]), "{:?}", scene.replies);
    // A missing voter does not stop locks, though the client asks for `strong`.
    scene.kill("c");
    scene.node.ask(3, in_seconds(&scene, 60), lock());
    scene.run(2);
    assert!(matches!(scene.replies[2..], [(3, Answer::Written { .. })]), "{:?}", scene.replies);
}

#[test]
fn x23_a_node_that_cannot_read_the_format_does_not_join() {
    let mut scene = Scene::new(&[("a", MemberKind::Voter)], AutopilotConfig::default());
    scene.run(1);
    assert_eq!(scene.node.node.status().format, 4);
    let members = |scene: &Scene| scene.node.node.log().configuration().ids().count();
    for format in [2, 3] {
        scene.older = ("b", format);
        scene.start("b", FIRST, MemberKind::Voter);
        scene.run(10);
        assert_eq!(members(&scene), 1, "`b` could never read the log");
        scene.kill("b");
    }
    // Upgrade `b`.
    scene.older.0 = "";
    scene.start("b", FIRST, MemberKind::Voter);
    scene.run(10);
    assert_eq!(members(&scene), 2);
}

#[test]
fn the_markers_of_formats_keep_their_encoding() {
    assert_eq!(quorate_wire::encode(&Payload::Format3).expect("it is short"), [6]);
    assert_eq!(quorate_wire::encode(&Payload::Format4).expect("it is short"), [7]);
    assert_eq!(Snapshot::FORMAT_3, *b"quorate\x03\xff");
    assert_eq!(Snapshot::FORMAT_4, *b"quorate\x04\xff");
}

#[test]
fn a_snapshot_has_the_format_of_its_last_entry() {
    let mut node = TestNode::with(&["a"], Config { compact_log_entries: 1, ..Config::default() });
    node.sync();
    let mut formats = Vec::new();
    for number in 0..6 {
        node.ask(number, LATE, set("k", "v"));
        node.run_until(Instant::from_millis(1_000 + 500 * number), true);
        let snapshot = node.node.log().snapshot().expect("each entry is compacted");
        let log_had = node.node.log().format();
        formats.push((snapshot.format(), log_had));
        let again = start(&data_dir(Some(snapshot.clone()), &[])).expect("it reads its own");
        assert_eq!(again.format(), snapshot.format());
        // The configuration, two formats and the leader's first entry precede the first write.
        let index = snapshot.last.index.0;
        assert_eq!(u64::from(snapshot.format()), 4.min(index + 1));
        assert_eq!(again.store().len(), usize::from(index > 4));
    }
    assert!(formats.is_sorted() && formats.last() == Some(&(4, 4)), "{formats:?}");
}

#[test]
fn a_snapshot_with_an_unknown_part_is_refused_with_the_parts_name() {
    let mut node = TestNode::with(&["a"], Config { compact_log_entries: 1, ..Config::default() });
    node.sync();
    node.run_until(Instant::from_millis(5_000), true);
    let snapshot = node.node.log().snapshot().expect("each entry is compacted").clone();
    let end = 1 + Snapshot::FORMAT_3.len();
    let image = &snapshot.state[..snapshot.state.len() - end];
    let parts = quorate_wire::encode(&[("watches".to_owned(), Bytes::from_static(b"?"))].to_vec());
    let state = [image, &parts.expect("it is short"), &Snapshot::FORMAT_3].concat().into();
    let text = refusal(&data_dir(Some(Snapshot { state, ..snapshot }), &[]));
    assert!(text.contains("the part `watches`") && text.contains("upgrade this node"), "{text}");
}

#[test]
fn a_command_that_cannot_be_read_is_skipped_in_format_2_and_stops_the_node_in_format_3() {
    let unknown = Payload::Command(Bytes::from_static(b"\x00\xfa"));
    let node = start(&data_dir(None, &[unknown.clone(), Payload::Noop])).expect("it is skipped");
    assert_eq!(node.applied().index, LogIndex(3));
    let text = refusal(&data_dir(None, &[Payload::Format3, unknown, Payload::Noop]));
    assert!(text.contains("command at 9-3") && text.contains("upgrade this node"), "{text}");
}
