//! Scenarios of single rules. The test answers the calls of the agent.

use std::time::Duration;

use proptest::prelude::*;
use quorate_core::{FencingToken, Instant, check_contract};
use quorate_failover::{
    Agent, ChangeKind, FailoverMode, FailoverPolicy, FailoverRole, FailoverState, Holder, Input,
    Lock, Output, PolicyError, Record, View,
};
use serde_json::json;

use crate::script::{LEASE, SHORT, Script, config, edit, node};

#[test]
fn the_home_begins_at_once_and_others_one_lease_later() {
    let mut home = Script::new(FailoverRole::Primary, View::default());
    home.run(SHORT);
    assert_eq!(home.told(), "begin");
    let mut other = Script::new(FailoverRole::Secondary, View::default());
    other.run(LEASE);
    assert_eq!(other.told(), "");
    other.run(SHORT);
    assert_eq!(other.told(), "begin");
}

#[test]
fn p3_a_standby_never_becomes_primary() {
    let mut standby = Script::new(FailoverRole::Standby, View::default());
    edit(&mut standby, |record, version| {
        record.order(version, node("a"), ChangeKind::Switchover, "test");
    });
    standby.run(LEASE * 20);
    assert_eq!(standby.told(), "");
    assert!(standby.view.ready.is_empty() && standby.view.record.candidates.is_empty());
}

#[test]
fn p4_a_pause_between_lock_and_record_returns_the_lock() {
    let mut view = View::default();
    view.record.home = Some(node("b"));
    let mut script = Script::new(FailoverRole::Secondary, view);
    script.run(LEASE);
    // The next view lets the agent take the lock. Its write fails, because an operator has paused failover.
    script.now += Duration::from_millis(200);
    let old = Box::new(script.view.clone());
    edit(&mut script, |record, _| record.pause());
    script.tell(Input::Seen(Some(old)));
    assert!(script.view.holder.is_some());
    script.run(SHORT);
    assert_eq!(script.told(), "release");
    let status = script.agent.status(script.now);
    assert_eq!((status.state, status.action_required), (FailoverState::Detecting, true));
    assert!(status.reason.contains("resume it, or switch over to a"), "{}", status.reason);
}

#[test]
fn a_better_candidate_gets_its_head_start_after_a_pause() {
    let mut view = View::default();
    view.record.pause();
    let mut script = Script::new(FailoverRole::Secondary, view);
    script.run(LEASE * 3);
    edit(&mut script, |record, _| {
        let mut better = record.candidates[&node("a")].clone();
        better.priority = 200;
        record.candidates.insert(node("b"), better);
        record.paused = false;
    });
    script.view.ready.insert(node("b"));
    script.now += SHORT;
    script.tell(script.seen());
    assert_eq!(script.told(), "");
    script.run(SHORT);
    assert_eq!(script.told(), "begin");
}

#[test]
fn a_candidate_records_no_epoch_once_its_lease_has_run_out() {
    for (delay, is_written) in [(SHORT, true), (LEASE, false)] {
        let mut script = Script::new(FailoverRole::Secondary, View::default());
        script.run(LEASE);
        // The agent takes the lock, but its first write fails because the record has changed.
        script.now += Duration::from_millis(200);
        let old = script.seen();
        edit(&mut script, |_, _| {});
        script.tell(old);
        assert!(script.view.holder.is_some());
        script.now += delay;
        let outputs = script.outputs(script.seen());
        assert_eq!(outputs.iter().any(|it| matches!(it, Output::Write { .. })), is_written);
    }
}

#[test]
fn a_primary_hands_over_only_to_a_ready_node() {
    let mut script = Script::new(FailoverRole::Primary, View::default());
    script.run(SHORT);
    edit(&mut script, |record, version| {
        record.order(version, node("b"), ChangeKind::Switchover, "test");
    });
    script.run(SHORT);
    assert_eq!(script.told(), "begin");
    script.view.ready.insert(node("b"));
    script.run(SHORT);
    assert_eq!(script.told(), "end");
    script.tell(Input::Finished);
    assert_eq!(script.told(), "release");
}

#[test]
fn an_unhealthy_primary_is_replaced_only_if_another_node_is_ready() {
    let mut script = Script::new(FailoverRole::Primary, View::default());
    script.run(SHORT);
    script.tell(Input::Healthy(false));
    script.run(LEASE * 2);
    assert_eq!(script.told(), "begin");
    script.view.ready.insert(node("b"));
    script.run(LEASE);
    assert_eq!(script.told(), "", "b must have been better for a whole lease");
    script.run(SHORT);
    assert_eq!(script.told(), "end");
    assert!(script.view.record.order.as_ref().is_some_and(|order| order.to == node("b")));
}

#[test]
fn a_late_answer_does_not_revive_a_lost_role() {
    let mut script = Script::new(FailoverRole::Primary, View::default());
    script.run(SHORT);
    let ticket = script.view.record.epoch();
    let sent = script.now;
    script.now += LEASE;
    let extended = Input::Extended { lock: Lock::Primary, ticket, sent, reply: Some(true) };
    script.tell(extended);
    assert_eq!(script.told(), "begin lost");
    assert!(!script.agent.is_primary());
    script.tell(Input::Finished);
    assert_eq!(script.told(), "release");
}

#[test]
fn a_stopping_node_gives_up_the_role_and_stays_away() {
    let mut script = Script::new(FailoverRole::Primary, View::default());
    script.run(SHORT);
    script.tell(Input::Stop);
    script.tell(Input::Finished);
    script.tell(Input::Wanted(true));
    script.run(LEASE * 4);
    assert_eq!(script.told(), "begin end release");
}

#[test]
fn the_status_names_each_reason() {
    let mut script = Script::new(FailoverRole::Standby, View::default());
    let status = script.agent.status(script.now);
    assert!(status.reason.contains("may be partitioned"), "{}", status.reason);
    script.run(LEASE * 2);
    let status = script.agent.status(script.now);
    assert_eq!((status.state, status.action_required), (FailoverState::Failed, true));
    assert!(status.reason.contains("no node is ready"), "{}", status.reason);
}

#[test]
fn a_status_names_a_primary_only_once_the_record_has_its_epoch() {
    let record = r#"{"home":"b","changes":[{"epoch":7,"from":null,"to":"b","kind":"restart","reason":"",
        "is_automatic":true,"at_ms":0,"without_primary_ms":0}]}"#;
    let record: Record = serde_json::from_str(record).unwrap();
    // c holds the lock, and has not written the record yet.
    let holder = Holder { owner: "c/1/1".to_owned(), ticket: FencingToken(9) };
    let view = View { record, version: 4, holder: Some(holder), ..View::default() };
    let mut script = Script::new(FailoverRole::Secondary, view);
    script.run(SHORT);
    let status = script.agent.status(script.now);
    assert_eq!((status.primary_node, status.epoch), (None, FencingToken(9)));
    assert_eq!(
        (status.state, &*status.reason),
        (FailoverState::FailingOver, "c is about to become primary")
    );
    // c fails, and a becomes primary. The last view of a is older than its own change of the record.
    script.view.holder = None;
    while !script.agent.is_primary() {
        script.run(SHORT / 3);
    }
    let holder = script.view.holder.clone().unwrap();
    let status = script.agent.status(script.now);
    assert_eq!((status.primary_node, status.epoch), (Some(node("a")), holder.ticket));
    assert!(!status.reason.contains("hands over"), "{}", status.reason);
}

#[test]
fn only_a_ready_node_evicts_a_candidate_and_only_one_that_is_gone() {
    let mut script = Script::new(FailoverRole::Secondary, View::default());
    script.run(SHORT);
    let candidate = script.view.record.candidates.remove(&node("a")).unwrap();
    for number in 10..42 {
        script.view.record.candidates.insert(node(&format!("n{number}")), candidate.clone());
    }
    script.view.holder = Some(Holder { owner: "n10/1/1".to_owned(), ticket: FencingToken(7) });
    script.view.ready.insert(node("n11"));
    let listed = |script: &Script| {
        ["a", "n10", "n11", "n12"]
            .map(|name| script.view.record.candidates.contains_key(&node(name)))
    };
    script.tell(Input::Healthy(false));
    script.run(SHORT);
    assert_eq!(listed(&script), [false, true, true, true]);
    script.tell(Input::Healthy(true));
    assert_eq!(listed(&script), [true, true, true, false]);
}

#[test]
fn a_known_candidate_that_returns_with_the_primary_role_becomes_the_home() {
    let mut first = Script::new(FailoverRole::Secondary, View::default());
    first.run(SHORT);
    let mut second = Script::new(FailoverRole::Primary, first.view);
    second.run(SHORT);
    assert_eq!(second.view.record.home, Some(node("a")));
}

#[test]
fn a_policy_without_reserve_for_elections_is_refused() {
    let policy = FailoverPolicy::default();
    assert_eq!(policy.check_with_elections(Duration::from_millis(300)), Ok(()));
    let error = policy.check_with_elections(Duration::from_millis(600)).unwrap_err();
    let PolicyError::Election { interval, .. } = error else { panic!("{error}") };
    let fixed = FailoverPolicy { health_check_interval: interval, ..policy.clone() };
    assert_eq!(fixed.check_with_elections(Duration::from_millis(600)), Ok(()));
    let short = FailoverPolicy { failure_threshold: 1, ..policy };
    assert_eq!(short.check(), Err(PolicyError::Threshold(1)));
}

#[test]
fn an_agent_keeps_what_a_later_release_has_written() {
    let later = json!({
        "home": "b", "new": 1,
        "candidates": {"b": {"priority": 1, "mode": "supervised", "new": 2}},
        "order": {"to": "b", "kind": "newer", "reason": "", "is_automatic": true, "id": 3, "new": 3},
        "changes": [{
            "epoch": 7, "from": null, "to": "b", "kind": "newer", "reason": "", "is_automatic": true,
            "at_ms": 0, "without_primary_ms": 0, "new": [4],
        }],
    });
    let mut record: Record = serde_json::from_value(later).unwrap();
    assert_eq!((record.epoch(), record.changes[0].kind), (FencingToken(7), ChangeKind::Other));
    assert_eq!(record.candidates[&node("b")].mode, FailoverMode::Other);
    record.pause();
    let written = serde_json::to_value(record).unwrap();
    let new = [&written, &written["candidates"]["b"], &written["order"], &written["changes"][0]];
    assert_eq!(new.map(|part| part["new"].clone()), [json!(1), json!(2), json!(3), json!([4])]);
}

fn input() -> impl Strategy<Value = Input> {
    let view = |(holder, paused, ready, to): (u64, bool, bool, u8)| {
        let mut view = View { version: holder, ..View::default() };
        view.record.paused = paused;
        if to < 2 {
            view.record.order(holder, node(["a", "b"][usize::from(to)]), ChangeKind::Failover, "");
        }
        if holder > 2 {
            let owner = format!("{}/1/{holder}", ["a", "b"][usize::from(ready)]);
            view.holder = Some(Holder { owner, ticket: FencingToken(holder) });
        }
        if ready {
            view.ready.insert(node("b"));
        }
        Input::Seen(Some(Box::new(view)))
    };
    let lock = prop_oneof![Just(Lock::Primary), Just(Lock::Ready)];
    let ticket = prop_oneof![
        Just(None),
        Just(Some(None)),
        (1..4_u64).prop_map(|n| Some(Some(FencingToken(n))))
    ];
    let sent = (0..3_000_u64).prop_map(Instant::from_millis);
    prop_oneof![
        3 => (0..5_u64, any::<bool>(), any::<bool>(), 0..4_u8).prop_map(view),
        1 => Just(Input::Seen(None)),
        3 => (lock.clone(), sent.clone(), ticket)
            .prop_map(|(lock, sent, reply)| Input::Locked { lock, sent, reply }),
        3 => (lock, 1..4_u64, sent, any::<Option<bool>>()).prop_map(|(lock, ticket, sent, reply)| {
            Input::Extended { lock, ticket: FencingToken(ticket), sent, reply }
        }),
        2 => (1..4_u64, any::<Option<bool>>())
            .prop_map(|(epoch, reply)| Input::Written { epoch: FencingToken(epoch), reply }),
        2 => any::<bool>().prop_map(Input::Wanted),
        1 => any::<bool>().prop_map(Input::Healthy),
        1 => Just(Input::Finished),
    ]
}

proptest! {
    #[test]
    fn the_agent_keeps_the_contract_of_machines(
        steps in prop::collection::vec((0..400_u64, input()), 1..60),
    ) {
        let mut now = 0;
        let script: Vec<_> = steps
            .into_iter()
            .map(|(pause, input)| {
                now += pause;
                (Instant::from_millis(now), input)
            })
            .collect();
        let make = || Agent::new(config(FailoverRole::Secondary), Instant::ZERO);
        prop_assert_eq!(check_contract(make, script), Ok(()));
    }
}
