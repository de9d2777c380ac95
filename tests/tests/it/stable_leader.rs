//! What `with_stable_leader` retries, and what it does not.

use std::cell::Cell;

use quorate_tests::{Client, ClusterOptions, free_port, with_stable_leader};

use crate::common::transfer;

#[test]
fn a_scenario_that_loses_its_leader_runs_again() {
    let tries = Cell::new(0);
    with_stable_leader(&ClusterOptions::default(), |cluster, leader| {
        let client = cluster.client(leader);
        tries.set(tries.get() + 1);
        if tries.get() == 1 {
            transfer(cluster, &client, (leader + 1) % 3);
        }
        client.still_leads()
    });
    assert!(tries.get() > 1);
}

#[test]
#[should_panic(expected = "a wrong answer")]
fn a_wrong_answer_fails_the_test_even_after_an_election() {
    let is_first_try = Cell::new(true);
    with_stable_leader(&ClusterOptions::default(), |cluster, leader| {
        if is_first_try.replace(false) {
            transfer(cluster, &cluster.client(leader), (leader + 1) % 3);
            panic!("a wrong answer");
        }
        Ok(())
    });
}

#[test]
#[should_panic(expected = "unavailable without an election")]
fn an_unanswered_request_fails_the_test_if_there_was_no_election() {
    let nobody = Client::new(&format!("127.0.0.1:{}", free_port()));
    with_stable_leader(&ClusterOptions::of(1), |_, _| {
        nobody.try_call("GET", "/v1/kv/k", None)?;
        Ok(())
    });
}
