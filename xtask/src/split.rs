//! How the slow tests are split between `cargo xtask test` and `cargo xtask extended`.
//!
//! A filter in either table can only move a test or save time. If it matches nothing, the test runs in `test`.

use crate::suite::Run;

/// A test program, and filters for the names of some of its tests.
type Tests = (&'static str, &'static [&'static str]);

/// Matches every test of a program.
const ALL: &str = "";

/// The tests that only `extended` runs: slow ones whose promise a faster test checks too, and those that test the test
/// kit. Regression plans and seeded bugs never belong here.
const DEFERRED: &[Tests] = &[
    (
        "quorate-sim/it",
        &[
            "a_loop_that_never_waits",
            "cancellation::every_call",
            "examples::",
            "failover::a_leader_that_stops_receiving",
            "false_passes::",
            "faults::a_service_that_trusts_memory",
            "faults::multi_master_data",
            "faults::power_failures",
            "faults::tasks_that_wait",
            "link_suite::",
            "merged::masters_converge",
            "node::a_payment_after",
            "node::an_address",
            "node::the_fix_of_address",
            "pods::some_seeds_lose",
            "replicas::",
            "upgrade::",
            "verdict::five_nodes",
            "verdict::three_nodes",
        ],
    ),
    (
        "quorate-sim-cluster/it",
        &[
            "an_older_release_starts",
            "damage::",
            "every_kind_of_fault",
            "inject_all_faults_of_their_kind",
            "rollback_check::",
            "with_other_numbers_of_nodes",
        ],
    ),
    ("quorate-sim-deployment/it", &["a_failing_plan_replays"]),
    ("tests/it", &["a_node_with_a_full_disk_stops", "five_masters_are_equal"]),
    ("quorate-dist-state/it", &["among_many_locks"]),
    ("quorate-lin/it", &[ALL]),
    ("quorate-lock/it", &["the_suite_names_each"]),
    ("quorate-membership/it", &["a_slow_link_causes", "hostile_packets"]),
    ("quorate-offline/it", &["u6_an_interrupted_abort", "u8_no_node_starts_on_half_a_restore"]),
    ("quorate-replication/it", &["a_gigabyte_survives"]),
    ("quorate-sim-engine/it", &[ALL]),
    ("quorate-sim-models/it", &["by_counting", "lost_message_in_two_terms", "three_terms"]),
    ("quorate-sim-models/unit tests of quorate_sim_models", &[ALL]),
    ("quorate-storage/it", &["again_and_again", "j12_the_next_owner_finds"]),
    ("tools/unit tests of xtask-tools", &[ALL]),
];

/// The programs that `extended` runs again, with the seeds that `quorate_testnet::seeds` held back. The filters name
/// slow tests that don't use `seeds`, for which that would add nothing.
const SEEDED: &[Tests] = &[
    (
        "quorate-sim/it",
        &[
            "a_loop_that_never_waits",
            "cancellation::",
            "collections::",
            "expiry::",
            "locks::",
            "node::a_payment_after",
            "node::an_address",
            "replicas::",
            "runner::",
            "verdict::five_nodes",
            "verdict::three_nodes",
        ],
    ),
    (
        "quorate-sim-cluster/it",
        &[
            "an_older_release_starts",
            "damage::",
            "during_a_rolling_upgrade",
            "every_kind_of_fault",
            "inject_all_faults_of_their_kind",
            "plans::",
            "rollback_check::",
            "with_other_numbers_of_nodes",
        ],
    ),
    (
        "quorate-sim-models/it",
        &[
            "by_counting",
            "finds_seeded_bugs",
            "lost_message_in_two_terms",
            "three_terms",
            "two_terms_of",
        ],
    ),
    ("quorate-sim-gossip/it", &[]),
    ("quorate-failover/it", &[BUGS]),
    ("quorate-membership/it", &[BUGS, "hostile::", "running::"]),
    ("quorate-multi-master/it", &[BUGS, "running::"]),
    (
        "quorate-replication/it",
        &[BUGS, "a_gigabyte_survives", "invariants::", "named_master::", "running::"],
    ),
];

const BUGS: &str = "seeded_bug_is_found";

/// The part of `test` that `cargo xtask test` runs; `None` if all of it is deferred.
pub(crate) fn first_part(test: Run) -> Option<Run> {
    match DEFERRED.iter().find(|(program, _)| *program == test.name) {
        Some((_, [ALL])) => None,
        Some((_, filters)) => Some(without(test, filters)),
        None => Some(test),
    }
}

/// The parts of `tests` that `cargo xtask extended` runs.
///
/// # Panics
///
/// If a program of the tables is missing, because its other tests would never run.
pub(crate) fn second_parts(tests: &[Run]) -> Vec<Run> {
    let other_seeds = SEEDED.iter().map(|(program, unseeded)| {
        let test = find(tests, program).named(&format!("{program}, other seeds"));
        without(test, unseeded).with("SEEDS", "rest")
    });
    let deferred = DEFERRED.iter().map(|(program, filters)| {
        find(tests, program).named(&format!("{program}, deferred tests")).filtered(filters)
    });
    other_seeds.chain(deferred).collect()
}

/// # Panics
///
/// If no program has this name.
pub(crate) fn find(tests: &[Run], name: &str) -> Run {
    let test = tests.iter().find(|test| test.name == name);
    test.unwrap_or_else(|| panic!("there is no test program `{name}`")).clone()
}

fn without(test: Run, filters: &[&str]) -> Run {
    filters.iter().fold(test, |test, filter| test.filtered(&["--skip", filter]))
}
