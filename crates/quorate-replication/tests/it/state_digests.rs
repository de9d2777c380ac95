//! Comparison of the replicas' states by digests.

use std::time::Duration;

use quorate_core::{ClusterTime, Entry, LogId, Payload, Recovered};
use quorate_replication::{Config, Input};

use crate::support::harness::id;
use crate::support::trio::{Trio, members};

fn config() -> Config {
    Config { compare_every: Duration::from_secs(1), ..Config::default() }
}

/// Three nodes of a new cluster that compare their states once a second.
fn trio() -> Trio {
    let payload = Payload::Configuration(members());
    let entries = vec![Entry { id: LogId::new(0, 1), time: ClusterTime::ZERO, payload }];
    let disk = Recovered { entries, ..Recovered::default() };
    let mut trio = Trio::new([disk.clone(), disk.clone(), disk], &config());
    trio.lead(0, 1);
    trio
}

#[test]
fn x20_a_replica_with_a_wrong_state_learns_it_from_the_log() {
    for odd in 0..3 {
        let mut trio = trio();
        trio.propose(0);
        trio.after(500);
        trio.nodes[odd].digest = 7;
        trio.after(600);
        let others = if odd == 0 { vec![id("b"), id("c")] } else { vec![id(["a", "b", "c"][odd])] };
        assert_eq!(trio.differ(0), others, "the leader reports a difference at once");
        assert!(trio.diverged().is_empty(), "the wrong replica is known after the next entry");
        trio.after(1_000);
        assert_eq!(trio.diverged(), [["a", "b", "c"][odd]]);
    }
}

#[test]
fn x20_without_a_quorum_no_state_is_called_wrong() {
    let mut trio = trio();
    for (at, digest) in [7, 8, 9].into_iter().enumerate() {
        trio.nodes[at].digest = digest;
    }
    trio.propose(0);
    trio.after(5_000);
    assert_eq!(trio.differ(0), [id("b"), id("c")]);
    assert!(trio.diverged().is_empty());
}

#[test]
fn x20_a_replica_that_was_away_learns_it_too() {
    let mut trio = trio();
    trio.propose(0);
    trio.after(800);
    trio.nodes[2].digest = 7;
    // Its digest does not arrive.
    trio.mute = Some(2);
    trio.after(250);
    trio.mute = None;
    trio.after(2_000);
    assert_eq!(trio.diverged(), ["c"]);
}

#[test]
fn an_idle_log_is_silent_and_equal_states_report_nothing() {
    let mut trio = trio();
    trio.after(5_000);
    assert_eq!(trio.tip(0).0, 2, "nothing to compare");
    trio.propose(0);
    trio.after(60_000);
    assert_eq!(trio.tip(0).0, 5, "one entry asks for digests, one publishes the result");
    assert!(trio.diverged().is_empty() && trio.differ(0).is_empty());
}

/// Three nodes whose logs contain a digest on which they agreed.
fn compared() -> Trio {
    let mut trio = trio();
    trio.propose(0);
    trio.after(5_000);
    trio
}

#[test]
fn a_new_build_is_not_judged_by_the_digests_in_its_own_log() {
    let mut trio = compared();
    for at in 0..3 {
        trio.restart(at, &config(), 7);
    }
    trio.lead(0, 2);
    trio.after(60_000);
    assert!(trio.diverged().is_empty() && trio.differ(0).is_empty());
}

#[test]
fn a_new_build_is_not_judged_by_old_digests_while_it_catches_up() {
    let old = compared();
    let mut trio = Trio::new([old.disk(0), old.disk(1), Recovered::default()], &config());
    for at in 0..3 {
        trio.restart(at, &config(), 7);
    }
    trio.lead(0, 2);
    trio.after(60_000);
    assert_eq!(trio.tip(2), trio.tip(0));
    assert!(trio.diverged().is_empty() && trio.differ(0).is_empty());
}

#[test]
fn x20_a_replica_that_alone_replays_to_another_state_is_compared_again() {
    let mut trio = compared();
    trio.restart(2, &config(), 7);
    assert!(trio.diverged().is_empty(), "the others may have changed, too");
    trio.tell(0, Input::PeerConnected(id("c")));
    trio.after(21_000);
    assert_eq!(trio.diverged(), ["c"]);
}

#[test]
fn a_diverged_replica_does_not_help_to_outvote_another() {
    let mut trio = trio();
    trio.nodes[2].digest = 7;
    trio.propose(0);
    trio.after(1_100);
    trio.nodes[1].digest = 7;
    trio.propose(0);
    trio.after(60_000);
    assert_eq!(trio.diverged(), ["c"]);
}

#[test]
fn x20_the_next_leader_finds_a_difference_without_new_commands() {
    let mut trio = trio();
    trio.nodes[2].digest = 7;
    trio.propose(0);
    trio.after(1_100);
    assert_eq!(trio.differ(0), [id("c")]);
    trio.lead(1, 2);
    trio.after(21_000);
    assert_eq!(trio.diverged(), ["c"]);
}

#[test]
fn a_difference_is_reported_until_the_states_match() {
    let mut trio = trio();
    trio.nodes[1].digest = 7;
    trio.nodes[2].digest = 8;
    trio.propose(0);
    for _ in 0..5 {
        trio.after(10_000);
        assert_eq!(trio.differ(0), [id("b"), id("c")]);
        trio.nodes[0].reported.clear();
    }
    trio.nodes[1].digest = 9;
    trio.nodes[2].digest = 9;
    trio.after(10_000);
    let tip = trio.tip(0);
    trio.after(60_000);
    assert_eq!(trio.tip(0), tip, "the log is idle again");
    assert!(trio.diverged().is_empty() && trio.differ(0).is_empty());
}
