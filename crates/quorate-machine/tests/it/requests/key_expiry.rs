//! How a leader sweeps overdue keys, and what it makes of its wall clock after a restart.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    BootEpoch, ClusterId, Identity, Instant, LeaseTiming, LogIndex, LogView as _, Recovered,
};
use quorate_kv::internal::{ttl_in, ttl_query};
use quorate_kv::{Answer, Failure, Found, Op, ReadLevel, Reply, Request};
use quorate_machine::internal::command;
use quorate_machine::{Effect, NodeEvent};
use quorate_replication::ConsistencyLevel::Quorum;

use crate::test_node::{DISK, LATE, TestNode, get, id, write};

thread_local! {
    /// The wall clock in seconds. It stands still, so the log's time is ahead unless a test moves it.
    static WALL: Cell<u64> = const { Cell::new(0) };
}

pub(crate) fn set_with_ttl(key: &str, ttl_ms: u64) -> Request {
    write(Op::SetWithTtl { key: key.to_owned().into(), value: "v".into(), ttl_ms }, Quorum)
}

fn with_wall_clock(mut node: TestNode, seconds: u64) -> TestNode {
    WALL.set(seconds);
    node.node.use_wall_clock(|| Duration::from_secs(WALL.get()));
    node
}

fn leader() -> TestNode {
    let mut node = with_wall_clock(TestNode::new(&["a"]), 1_000);
    node.sync();
    run(&mut node, 2_000);
    node
}

fn run(node: &mut TestNode, millis: u64) {
    node.run_until(node.now + Duration::from_millis(millis), true);
}

/// The node after a crash. It doesn't know that its entries are committed, so it hasn't applied them.
fn restarted(node: &TestNode, wall_seconds: u64) -> TestNode {
    let log = node.node.log();
    let lease = LeaseTiming::NONE;
    let recovered = Recovered {
        identity: Some(Identity {
            node: id("a"),
            cluster: ClusterId(7),
            boot: BootEpoch(1),
            disk: DISK,
            lease,
        }),
        ballot: node.node.voter().ballot().clone(),
        entries: log.entries(LogIndex(1)..=log.tip().index).cloned().collect(),
        ..Recovered::default()
    };
    with_wall_clock(TestNode::without_cluster(1, &[], &recovered), wall_seconds)
}

/// The keys of each sweep in the log.
fn sweeps(node: &TestNode) -> Vec<Vec<Bytes>> {
    let log = node.node.log();
    let commands = log.entries(LogIndex(1)..=log.tip().index).filter_map(command);
    let keys = commands.filter_map(|command| match command.op {
        Op::ExpireKeys { keys, .. } => Some(keys),
        _ => None,
    });
    keys.collect()
}

fn seconds_left(node: &mut TestNode, key: &str) -> u64 {
    node.ask(
        99,
        LATE,
        Request::Read { query: ttl_query(key.as_bytes()), level: ReadLevel::Linearizable },
    );
    run(node, 2_000);
    match node.answers(99)[..] {
        [Answer::Found { found: Found::Item(Some(item)), .. }] => {
            ttl_in(item).expect("a TTL").as_secs()
        }
        ref other => panic!("{other:?}"),
    }
}

#[test]
fn requests_that_wait_for_a_restart_see_no_key_that_expired_meanwhile() {
    let mut node = leader();
    node.ask(1, LATE, set_with_ttl("read", 60_000));
    node.ask(2, LATE, set_with_ttl("deleted", 60_000));
    node.ask(3, LATE, set_with_ttl("lasting", 600_500));
    run(&mut node, 10);

    let mut node = restarted(&node, 1_100);
    node.ask(1, LATE, get("read"));
    node.ask(2, LATE, write(Op::Delete { key: "deleted".into() }, Quorum));
    assert_eq!(seconds_left(&mut node, "lasting"), 500);
    assert!(matches!(node.answers(1)[..], [Answer::Found { found: Found::Item(None), .. }]));
    assert!(matches!(
        node.answers(2)[..],
        [Answer::Written { reply: Reply::Deleted { deleted: false, .. }, .. }]
    ));
    let is_reported =
        |effect: &Effect| matches!(effect, Effect::Event(NodeEvent::DowntimeCounted { .. }));
    assert!(node.effects.iter().any(is_reported));
}

#[test]
fn a_clock_that_is_behind_after_a_restart_gives_no_time_back() {
    let mut node = leader();
    node.ask(1, LATE, set_with_ttl("k", 600_000));
    run(&mut node, 10);
    assert!((598..=600).contains(&seconds_left(&mut restarted(&node, 1), "k")));
}

#[test]
fn a_key_is_not_charged_for_the_time_before_its_write() {
    let mut node = leader();
    node.ask(1, LATE, set_with_ttl("first", 1));
    run(&mut node, 11_000);
    WALL.set(9_000);
    node.ask(2, LATE, set_with_ttl("k", 600_500));
    // The node crashes before it applies the write, so only a sweep before it can have logged the clock.
    assert_eq!(seconds_left(&mut restarted(&node, 9_100), "k"), 500);
}

#[test]
fn the_clock_is_logged_every_ten_seconds_only_while_deadlines_exist() {
    let mut node = leader();
    assert!(sweeps(&node).is_empty());
    node.ask(1, LATE, set_with_ttl("k", 25_000));
    run(&mut node, 60_000);
    assert_eq!(sweeps(&node), [vec![], vec![], vec![], vec!["k"]]);
}

#[test]
fn a_steady_stream_of_deadlines_is_swept_ten_times_a_second() {
    let mut node = leader();
    for number in 1..=100 {
        node.ask(number, LATE, set_with_ttl(&number.to_string(), number * 10));
    }
    run(&mut node, 1_000);
    assert_eq!((sweeps(&node).len(), node.node.store().len()), (1 + 10, 0));
}

#[test]
fn a_backlog_is_swept_without_a_pause_and_a_read_does_not_wait_for_all_of_it() {
    let mut node = leader();
    for number in 1..=3_000 {
        node.ask(number, LATE, set_with_ttl(&format!("{number:04}"), 1_000));
    }
    run(&mut node, 999);
    node.run_until(Instant::from_millis(3_010), false);
    node.ask(0, LATE, get("3000"));
    node.run_until(Instant::from_millis(3_020), false);
    assert_eq!(sweeps(&node).len(), 2, "only one sweep is in flight");
    assert!(node.answers(0).is_empty());

    node.sync();
    run(&mut node, 1);
    assert!(matches!(node.answers(0)[..], [Answer::Found { found: Found::Item(None), .. }]));
    let sweeps = sweeps(&node);
    assert_eq!(sweeps.iter().map(Vec::len).collect::<Vec<_>>(), [0, 1_024, 1_024, 952]);
    assert!(sweeps[2].contains(&"3000".into()));
}

#[test]
fn a_caller_cannot_sweep() {
    let mut node = leader();
    node.ask(
        1,
        LATE,
        write(Op::ExpireKeys { keys: Vec::new(), wall_ms: None, downtime_ms: 9 }, Quorum),
    );
    assert!(matches!(node.answers(1)[..], [Answer::Failed(Failure::Unsupported(_))]));
}
