//! The seeded bugs that the model checker finds, with the length of each counterexample.

use quorate_core::{choose_mutant, mutant_reached};
use quorate_sim_models::{Bounds, Scope, exhaust};

/// The shortest counterexample violates `invariant` after `actions` actions.
fn shows(name: &str, (scope, bounds): (Scope, Bounds), invariant: &str, actions: usize) {
    choose_mutant(Some(name));
    let report = exhaust(scope, bounds, |_| ());
    let reached = mutant_reached();
    choose_mutant(None);
    println!("{name}: {report}");
    let broken = report.found.broken.expect("the bug shows");
    assert!(reached > 0, "{name} was not reached");
    assert_eq!(
        (&*broken.violation.invariant, broken.actions.len()),
        (invariant, actions),
        "{name}"
    );
}

#[test]
fn finds_seeded_bugs_of_the_election() {
    for (name, invariant, actions) in [
        ("vote-twice", "E3", 5),
        ("vote-not-durable", "E6", 4),
        ("term-not-persisted", "E5", 7),
        ("stale-term-accepted", "E6", 7),
        ("quorum-off-by-one", "E6", 2),
        ("seen-counted-as-granted", "E6", 6),
        ("send-before-durable", "E5", 1),
        ("term-spoken-early", "E5", 7),
    ] {
        let small = (Scope::Election, Bounds::small(Scope::Election));
        shows(name, small, invariant, actions);
    }
}

#[test]
#[ignore = "slow"]
fn finds_seeded_bugs_of_the_replication() {
    for (name, invariant, actions) in [
        ("vote-twice", "E1", 2),
        ("vote-without-freshness", "R2", 5),
        ("quorum-off-by-one", "E1", 2),
        ("commit-at-minority", "R4", 2),
        ("leader-counts-undurable-self", "R4", 4),
        ("follower-acks-before-persist", "E5", 3),
        ("stale-leader-append-accepted", "R4", 6),
        ("truncate-below-commit", "R4", 10),
        ("no-truncate-on-conflict", "R4", 5),
        ("mark-ahead-of-commit", "R5", 6),
        ("ack-ahead-of-ballot", "E5", 4),
        ("step-down-ignored", "E11", 2),
        ("hold-released-early", "R4", 5),
        ("send-before-durable", "E5", 3),
        ("any-sender-confirms-read", "K1", 10),
        ("later-term-confirms-read", "K1", 10),
        ("read-before-own-commit", "K1", 5),
    ] {
        let small = (Scope::Replication, Bounds::small(Scope::Replication));
        shows(name, small, invariant, actions);
    }
}

#[test]
fn finds_a_follower_that_ignores_the_previous_entry() {
    let small = Bounds::small(Scope::Replication);
    let bounds = Bounds { proposals: 1, attempts: 0, ..small };
    shows("append-ignores-prev", (Scope::Replication, bounds), "R1", 4);
}

/// Figure 8 of the Raft paper (Ongaro and Ousterhout 2014) with three nodes: an entry of an earlier
/// term is on a majority and counted as committed, then replaced by a leader that does not have it.
#[test]
#[ignore = "slow"]
fn finds_a_leader_that_commits_entries_of_earlier_terms_by_counting() {
    let small = Bounds::small(Scope::Replication);
    let bounds = Bounds { terms: 4, crashes: 0, ..small };
    shows("commit-older-term-by-counting", (Scope::Replication, bounds), "R2", 10);
}
