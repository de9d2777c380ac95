//! The expiry of sessions.

use std::time::Duration;

use quorate_core::{
    Ballot, BootEpoch, ClusterId, ClusterTime, Configuration, Entry, Identity, LeaseTiming, LogId,
    LogIndex, LogView as _, Payload, Recovered, Term,
};
use quorate_kv::{Answer, Command, Op, Reply, SessionId, UnknownOutcome};
use quorate_replication::ConsistencyLevel;

use crate::test_node::{DISK, TestNode, id, write};

const TTL: Duration = Duration::from_secs(1);

#[test]
fn a_burst_of_forgotten_sessions_ends_within_a_second_of_its_time_to_live() {
    let mut node = TestNode::new(&["a"]);
    node.run_until(node.now + Duration::from_secs(5), true);
    let mut last = None;
    for number in 0..3_000 {
        let deadline = node.now + TTL;
        node.ask(
            number,
            deadline,
            write(Op::OpenSession { ttl_ms: 1_000 }, ConsistencyLevel::Quorum),
        );
        node.run_until(node.now, true);
        if let [Answer::Written { reply: Reply::Session { session, .. }, .. }] =
            node.answers(number)[..]
        {
            last = Some(*session);
        }
    }
    let session = last.expect("a leader alone opens sessions");
    // The leader looks for such sessions once per second.
    node.run_until(node.now + 2 * TTL + Duration::from_millis(200), true);
    node.ask(9_999, node.now + TTL, write(Op::KeepAlive { session }, ConsistencyLevel::Quorum));
    node.run_until(node.now, true);
    let answers = node.answers(9_999);
    assert!(matches!(answers[..], [Answer::Unknown(UnknownOutcome::Session(_))]), "{answers:?}");
}

#[test]
fn a_leader_that_was_paused_gives_each_session_its_whole_time_to_live() {
    let mut node = TestNode::new(&["a"]);
    node.run_until(node.now + Duration::from_secs(5), true);
    node.ask(1, node.now + TTL, write(Op::OpenSession { ttl_ms: 1_000 }, ConsistencyLevel::Quorum));
    node.run_until(node.now, true);
    let [Answer::Written { reply: Reply::Session { session, .. }, .. }] = node.answers(1)[..]
    else {
        panic!("a leader alone opens sessions")
    };
    let session = *session;
    // The machine was suspended, for example.
    node.now += 9 * TTL;
    node.run_until(node.now + TTL / 2, true);
    node.ask(2, node.now + TTL, write(Op::KeepAlive { session }, ConsistencyLevel::Quorum));
    node.run_until(node.now, true);
    let answers = node.answers(2);
    assert!(matches!(answers[..], [Answer::Written { .. }]), "{answers:?}");
}

/// Starts the only voter on a log whose first entry opens a session with a TTL of 16 s at time 0. The session's
/// deadline is at 17 s. `terms` has the seconds of the first and the last entry of each term.
fn after_terms(terms: &[(u64, u64)]) -> TestNode {
    let open = Command { tag: None, op: Op::OpenSession { ttl_ms: 16_000 } };
    let open = Payload::Command(quorate_wire::encode(&open).expect("it is short").into());
    let mut log =
        vec![(0, 0, Payload::Configuration(Configuration::of_voters([id("a")]))), (1, 0, open)];
    for (term, (first, last)) in (1..).zip(terms) {
        log.extend([(term, *first, Payload::Noop), (term, *last, Payload::Noop)]);
    }
    let entry = |(index, (term, second, payload)): (u64, (u64, u64, Payload))| Entry {
        id: LogId::new(term, index),
        time: ClusterTime(second * 1_000_000),
        payload,
    };
    start_on((1..).zip(log).map(entry).collect())
}

fn start_on(entries: Vec<Entry>) -> TestNode {
    let term = entries.last().map_or(Term(0), |entry| entry.id.term);
    let cluster = ClusterId(7);
    let boot = BootEpoch(1);
    let lease = LeaseTiming::NONE;
    let recovered = Recovered {
        identity: Some(Identity { node: id("a"), cluster, boot, disk: DISK, lease }),
        ballot: Ballot { term, ..Ballot::default() },
        commit: LogIndex(entries.len() as u64),
        entries,
        ..Recovered::default()
    };
    TestNode::start(TestNode::setup_without_cluster(1, &[]), &recovered)
}

#[test]
fn a_session_gets_the_second_half_of_its_ttl_with_a_leader() {
    for (terms, seconds_left) in [
        // Leadership moves every 4 s, without an outage.
        (&[(0, 4), (4, 8), (8, 12)][..], 5),
        // Two outages, each longer than the TTL.
        (&[(0, 4), (60, 62), (120, 122)], 4),
        (&[(0, 1), (60, 60)], 8),
    ] {
        let mut node = after_terms(terms);
        let began = node.now;
        node.run_until(began + (seconds_left - 1) * TTL, true);
        assert_eq!(node.node.store().sessions_len(), 1, "{terms:?}");
        // The election and the leader's next check take up to a second each.
        node.run_until(began + (seconds_left + 2) * TTL, true);
        assert_eq!(node.node.store().sessions_len(), 0, "{terms:?}");
    }
}

#[test]
fn an_idle_leader_shows_its_uptime_in_the_log_while_a_session_is_overdue() {
    let mut node = after_terms(&[(0, 1), (60, 60)]);
    node.run_until(node.now + 7 * TTL, true);
    let last_entry = node.node.log().tip_time();
    assert!(
        last_entry >= ClusterTime(64_000_000),
        "a successor would count an outage from {last_entry:?}"
    );
    // Once the session has ended, the log stays as it is.
    node.run_until(node.now + 30 * TTL, true);
    let tip = node.node.log().tip();
    node.run_until(node.now + 30 * TTL, true);
    assert_eq!(node.node.log().tip(), tip);
}

#[test]
fn repeated_stalls_postpone_the_end_only_by_their_length() {
    let mut node = after_terms(&[(0, 0)]);
    for _ in 0..4 {
        node.run_until(node.now + 5 * TTL, true);
        node.now += 2 * TTL;
    }
    assert_eq!(node.node.store().sessions_len(), 0);
}

/// A leader whose session has just got a key.
fn with_session_key() -> TestNode {
    let mut node = after_terms(&[(0, 0)]);
    node.run_until(node.now + 3 * TTL, true);
    let keep = Op::Keep { session: SessionId(2), key: "code".into(), value: "7".into() };
    node.ask(1, node.now + TTL, write(keep, ConsistencyLevel::Quorum));
    node.run_until(node.now, true);
    node
}

#[test]
fn an_idle_leader_logs_the_time_while_a_key_can_expire() {
    let mut node = with_session_key();
    node.run_until(node.now + 12 * TTL, true);
    let last_entry = node.node.log().tip_time();
    assert!(last_entry >= ClusterTime(10_000_000), "a restart would continue at {last_entry:?}");
}

#[test]
fn the_next_leader_spares_a_key_whose_ttl_passed_during_a_pause() {
    let mut paused = with_session_key();
    paused.now += 60 * TTL;
    paused.run_until(paused.now + TTL, true);
    let log = paused.node.log();
    let mut next = start_on(log.entries(LogIndex(1)..=log.tip().index).cloned().collect());
    next.run_until(next.now + 5 * TTL, true);
    assert!(next.node.store().get(b"code").is_some());
    next.run_until(next.now + 6 * TTL, true);
    assert!(next.node.store().get(b"code").is_none());
}
