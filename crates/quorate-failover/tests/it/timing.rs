//! When an agent acts, and what it records about that. The policy is the default one, with a lease of 1.5 s.

use std::time::Duration;

use quorate_core::{FencingToken, Instant};
use quorate_failover::{ChangeKind, FailoverRole, Holder, Input, Lock, Output, View};
use serde_json::json;

use crate::script::{LEASE, SHORT, Script, config, edit, node};

/// The time between two views of [`Script::run`].
const LOOK: Duration = Duration::from_millis(100);

/// A ready agent that has seen, for [`SHORT`], that b is primary.
fn beside_primary(home: &str) -> Script {
    let change = json!({"epoch": 7, "from": null, "to": "b", "kind": "restart", "reason": "",
        "is_automatic": true, "at_ms": 0, "without_primary_ms": 0});
    let record = serde_json::from_value(json!({"home": home, "changes": [change]})).unwrap();
    let holder = Some(Holder { owner: "b/1/1".to_owned(), ticket: FencingToken(7) });
    let mut script =
        Script::new(FailoverRole::Secondary, View { record, holder, ..View::default() });
    script.run(SHORT);
    script
}

fn order(script: &mut Script, to: &str) {
    edit(script, |record, version| {
        record.order(version, node(to), ChangeKind::Switchover, "test");
    });
}

/// The owner under which `outputs` try to acquire `wanted`.
fn attempt(outputs: Vec<Output>, wanted: Lock) -> Option<String> {
    outputs.into_iter().find_map(|output| match output {
        Output::TryLock { lock, owner, .. } if lock == wanted => Some(owner),
        _ => None,
    })
}

#[test]
fn only_a_home_that_was_ready_for_the_whole_wait_orders_a_failback() {
    for (home, expected) in [("a", Some(node("a"))), ("c", None)] {
        let mut script = beside_primary(home);
        script.tell(Input::Healthy(false));
        script.run(LEASE);
        assert!(script.view.ready.is_empty());
        script.tell(Input::Healthy(true));
        // The wait begins with the next view.
        script.run(Duration::from_secs(60));
        assert_eq!(script.view.record.order, None);
        script.run(LOOK);
        assert_eq!(script.view.record.order.map(|order| order.to), expected);
    }
}

#[test]
fn the_failback_wait_starts_over_after_the_home_was_paused() {
    let mut script = beside_primary("a");
    script.now += Duration::from_secs(60);
    script.run(Duration::from_secs(10));
    assert_eq!(script.view.record.order, None);
    script.run(Duration::from_secs(51));
    assert_eq!(script.view.record.order.map(|order| order.to), Some(node("a")));
}

#[test]
fn an_order_that_nobody_follows_ends_after_the_handover_and_two_leases() {
    let mut script = beside_primary("b");
    order(&mut script, "c");
    script.run(Duration::from_secs(13));
    assert!(script.view.record.order.is_some());
    script.run(LOOK);
    assert_eq!(script.view.record.order, None);
}

#[test]
fn a_takeover_yields_to_an_order_and_records_the_time_without_a_primary() {
    // After a failure, the old primary may have stopped one lease before its lock was free.
    for (ordered, wait, gap_ms) in
        [(None, Duration::ZERO, 1_500), (Some("a"), Duration::ZERO, 0), (Some("c"), LEASE, 1_500)]
    {
        let mut script = beside_primary("b");
        if let Some(to) = ordered {
            order(&mut script, to);
        }
        script.view.holder = None;
        script.run(wait);
        assert_eq!(script.told(), "");
        script.run(LOOK);
        assert_eq!(script.told(), "begin");
        let change = script.view.record.changes.iter().find(|change| change.to == node("a"));
        assert_eq!(change.unwrap().without_primary_ms, gap_ms, "{ordered:?}");
    }
}

#[test]
fn a_candidate_waits_for_better_ones_and_retries_under_a_new_name() {
    let mut script = beside_primary("c");
    script.view.ready.extend([node("a"), node("b"), node("c")]);
    script.view.holder = None;
    assert_eq!(attempt(script.outputs(script.seen()), Lock::Primary), None);
    for (owner, ms) in [("a/1/1", 400), ("a/1/2", 450)] {
        assert_eq!(attempt(script.wake(), Lock::Primary).as_deref(), Some(owner));
        assert_eq!(script.now, Instant::from_millis(ms));
        let lost = Input::Locked { lock: Lock::Primary, sent: script.now, reply: None };
        assert_eq!(script.outputs(lost), []);
    }

    // One of the attempts has succeeded after all.
    script.view.holder = Some(Holder { owner: "a/1/1".to_owned(), ticket: FencingToken(9) });
    script.run(LOOK);
    assert_eq!(script.told(), "release");
}

#[test]
fn a_view_of_its_own_lock_does_not_interrupt_a_takeover() {
    let mut script = beside_primary("b");
    script.view.holder = None;
    let owner = attempt(script.outputs(script.seen()), Lock::Primary).unwrap();
    let ticket = FencingToken(9);
    script.view.holder = Some(Holder { owner, ticket });
    script.tell(script.seen());
    script.tell(Input::Locked { lock: Lock::Primary, sent: script.now, reply: Some(Some(ticket)) });
    assert_eq!(script.told(), "begin");
}

#[test]
fn a_program_does_not_begin_with_a_lease_that_is_used_up() {
    for (late_ms, expected) in [(699, true), (700, false)] {
        let mut script = beside_primary("b");
        script.view.holder = None;
        script.outputs(script.seen());
        let ticket = FencingToken(9);
        script.outputs(Input::Locked {
            lock: Lock::Primary,
            sent: script.now,
            reply: Some(Some(ticket)),
        });
        script.now += Duration::from_millis(late_ms);
        let outputs = script.outputs(Input::Written { epoch: ticket, reply: Some(true) });
        let begins = outputs.iter().any(|output| matches!(output, Output::Begin { .. }));
        assert_eq!(begins, expected, "{late_ms}");
    }
}

#[test]
fn failed_calls_are_repeated_after_a_pause() {
    let mut script = beside_primary("b");
    assert_eq!(script.outputs(Input::Seen(None)), []);
    assert!(matches!(script.wake()[..], [Output::Look { .. }]));
    assert_eq!(script.now, Instant::from_millis(350));

    let lock = Lock::Ready;
    let sent = script.now;
    let extended =
        |is_held| Input::Extended { lock, ticket: FencingToken(10), sent, reply: Some(is_held) };
    assert_eq!(script.outputs(extended(true)), []);
    assert!(attempt(script.outputs(extended(false)), lock).is_some());
    assert_eq!(script.outputs(Input::Locked { lock, sent, reply: None }), []);
    assert!(attempt(script.wake(), lock).is_some());
    assert_eq!(script.now, Instant::from_millis(400));
}

/// A home in a new cluster, with an interval of 200 s.
fn with_long_interval() -> Script {
    let mut config = config(FailoverRole::Primary);
    config.policy.health_check_interval = Duration::from_secs(200);
    Script::with_config(config, View::default())
}

/// The write may lose against another node's, which the view already shows. No further change then ends the wait.
#[test]
fn a_long_interval_does_not_delay_the_view_after_a_write() {
    let wait = |script: &mut Script| match script.outputs(script.seen()).pop() {
        Some(Output::Look { wait, .. }) => wait.as_secs(),
        other => panic!("{other:?}"),
    };
    let mut script = with_long_interval();
    assert_eq!(wait(&mut script), 1, "the registration is in flight");

    let mut script = with_long_interval();
    script.run(SHORT);
    assert_eq!(wait(&mut script), 200, "the primary has nothing to write");

    script.tell(Input::Finished);
    script.now += Duration::from_secs(1);
    script.tell(Input::Wanted(true));
    assert_eq!(wait(&mut script), 1, "the epoch is written as soon as the lock is granted");
}

#[test]
fn a_write_that_lost_against_a_change_in_the_view_is_repeated_at_once() {
    let written_version = |outputs: Vec<Output>| {
        outputs.into_iter().find_map(|output| match output {
            Output::Write { version, .. } => Some(version),
            _ => None,
        })
    };
    for (version, repeated) in [(0, None), (1, Some(1))] {
        let mut script = with_long_interval();
        assert_eq!(written_version(script.outputs(script.seen())), Some(0));
        script.view.version = version;
        assert_eq!(written_version(script.outputs(script.seen())), None, "one write at a time");
        let lost = Input::Written { epoch: FencingToken(0), reply: Some(false) };
        assert_eq!(written_version(script.outputs(lost)), repeated);
    }
}

#[test]
fn a_long_interval_does_not_delay_the_repetition_of_a_failed_call() {
    let mut script = with_long_interval();
    script.run(SHORT);
    assert_eq!(script.outputs(Input::Seen(None)), []);
    assert!(matches!(script.wake()[..], [Output::Look { .. }]));
    assert_eq!(script.now, Instant::from_millis(1_300));

    script.tell(Input::Finished);
    script.now += Duration::from_secs(1);
    script.tell(Input::Wanted(true));
    let lock = Lock::Primary;
    assert!(attempt(script.outputs(script.seen()), lock).is_some());
    assert_eq!(script.outputs(Input::Locked { lock, sent: script.now, reply: None }), []);
    assert!(attempt(script.wake(), lock).is_some());
    assert_eq!(script.now, Instant::from_millis(3_300));
}

#[test]
fn a_program_that_does_not_finish_loses_its_role_and_the_status_says_so() {
    let mut script = Script::new(FailoverRole::Primary, View::default());
    script.run(SHORT);
    assert!(script.agent.status(script.now).is_primary);
    assert!(!script.agent.status(script.now + LEASE).is_primary);
    script.tell(Input::Stop);
    script.run(Duration::from_secs(10));
    assert_eq!(script.told(), "begin end");
    script.run(LEASE);
    assert_eq!(script.told(), "lost");

    script.view.holder = None;
    script.run(LOOK);
    let is_overdue =
        |script: &Script| script.agent.status(script.now).reason.contains("has not stopped");
    assert!(is_overdue(&script));
    script.tell(Input::Finished);
    assert!(!is_overdue(&script));
}

#[test]
fn only_an_extension_of_an_acting_primary_reaches_the_program() {
    let mut script = beside_primary("b");
    script.view.holder = None;
    script.outputs(script.seen());
    let lock = Lock::Primary;
    let ticket = FencingToken(9);
    let sent = script.now;
    let outputs = script.outputs(Input::Locked { lock, sent, reply: Some(Some(ticket)) });
    let [Output::Write { record, .. }] = &outputs[..] else { panic!("{outputs:?}") };
    let extended = Input::Extended { lock, ticket, sent, reply: Some(true) };
    assert_eq!(script.outputs(extended.clone()), []);

    // The response to the write is lost, but the next view shows its effect.
    script.view.record.clone_from(record);
    script.tell(script.seen());
    assert_eq!(script.told(), "begin");
    let until = sent + Duration::from_millis(700);
    let release = Output::Release { lock: Lock::Ready, ticket: FencingToken(10) };
    assert_eq!(script.outputs(extended), [Output::Extended { until }, release]);
}

#[test]
fn a_candidate_competes_only_once_it_shows_as_ready() {
    let mut script = beside_primary("b");
    script.tell(Input::Healthy(false));
    assert!(attempt(script.outputs(Input::Healthy(true)), Lock::Ready).is_some());
    script.view.holder = None;
    assert_eq!(attempt(script.outputs(script.seen()), Lock::Primary), None);
}

#[test]
fn a_node_that_cannot_write_the_record_leaves_the_lock_to_others_for_two_leases() {
    let mut script = Script::new(FailoverRole::Secondary, View::default());
    script.run(LEASE);
    script.refuses_writes = true;
    script.run(LEASE * 4);
    assert!(script.view.holder.is_some());
    assert_eq!(script.told(), "");
    for _ in 0..30 {
        if script.view.holder.is_some() {
            script.run(LOOK);
        }
    }
    assert_eq!(script.told(), "release");
    script.refuses_writes = false;
    script.run(Duration::from_millis(2_900));
    assert_eq!(script.told(), "");
    script.run(SHORT);
    assert_eq!(script.told(), "begin");
}

#[test]
fn retries_that_a_slow_store_acknowledges_do_not_end_a_takeover() {
    let mut script = beside_primary("b");
    script.view.holder = None;
    script.outputs(script.seen());
    let lock = Lock::Primary;
    let ticket = FencingToken(9);
    script.outputs(Input::Locked { lock, sent: script.now, reply: Some(Some(ticket)) });
    for _ in 0..60 {
        script.now += Duration::from_millis(50);
        let outputs =
            script.outputs(Input::Extended { lock, ticket, sent: script.now, reply: Some(true) });
        assert!(!outputs.contains(&Output::Release { lock, ticket }));
    }
}
