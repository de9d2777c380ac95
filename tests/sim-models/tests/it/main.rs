//! Model checks the election and the replication: visits every state of small clusters.
#![allow(clippy::print_stdout, reason = "how many states there are is worth reading")]

mod mutants;

use quorate_sim_models::{Bounds, Delivery, Scope, exhaust};

/// Visits all states. `least` detects a world that has become trivial.
fn every_promise_holds(scope: Scope, bounds: Bounds, least: u64) {
    let report = exhaust(scope, bounds, |_| ());
    println!("{report}");
    assert!(report.found.complete, "{report}");
    assert!(report.found.counts.states >= least, "{report}");
}

#[test]
fn two_terms_of_an_election() {
    every_promise_holds(Scope::Election, Bounds::small(Scope::Election), 100_000);
}

#[test]
fn an_election_with_one_lost_and_one_duplicated_message() {
    let post = Delivery::Counted { losses: 1, duplicates: 1 };
    let bounds = Bounds { post, terms: 1, ..Bounds::small(Scope::Election) };
    every_promise_holds(Scope::Election, bounds, 30_000);
}

#[test]
#[ignore = "slow"]
fn an_election_with_pre_vote_and_check_quorum() {
    let small = Bounds::small(Scope::Election);
    let bounds = Bounds { terms: 1, crashes: 0, pre_vote: true, check_quorum: true, ..small };
    every_promise_holds(Scope::Election, bounds, 90_000);
}

#[test]
#[ignore = "slow"]
fn two_terms_of_replication() {
    every_promise_holds(Scope::Replication, Bounds::small(Scope::Replication), 400_000);
}

#[test]
#[ignore = "slow"]
fn three_terms_of_replication() {
    let post = Delivery::Counted { losses: 0, duplicates: 0 };
    let small = Bounds::small(Scope::Replication);
    let bounds = Bounds { post, terms: 3, attempts: 0, crashes: 0, ..small };
    every_promise_holds(Scope::Replication, bounds, 400_000);
}

#[test]
#[ignore = "slow"]
fn one_command_with_a_clock_jump_at_any_time() {
    let small = Bounds::small(Scope::Replication);
    let bounds = Bounds { terms: 1, proposals: 1, leaps: 1, attempts: 0, ..small };
    every_promise_holds(Scope::Replication, bounds, 150_000);
}

#[test]
#[ignore = "slow"]
fn one_command_and_one_lost_message_in_two_terms() {
    let post = Delivery::Counted { losses: 1, duplicates: 0 };
    let small = Bounds::small(Scope::Replication);
    let bounds = Bounds { post, proposals: 1, attempts: 0, crashes: 0, ..small };
    every_promise_holds(Scope::Replication, bounds, 900_000);
}

#[test]
#[should_panic(expected = "the bounds exceed 5 nodes or 5 terms, or have no node: 6 nodes")]
fn too_many_nodes_are_rejected() {
    let _ = exhaust(Scope::Election, Bounds { nodes: 6, ..Bounds::small(Scope::Election) }, |_| ());
}
