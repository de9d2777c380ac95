//! How the slow simulations are split between `cargo xtask test` and `cargo xtask extended`.
//!
//! `extended` runs each of these programs a second time, with the seeds that `quorate_testnet::seeds` held
//! back. Both lists only save time: a test that no filter matches runs in both commands.

use crate::suite::Run;

/// A test program that runs in both commands.
#[derive(Debug)]
struct Split {
    program: &'static str,
    /// Slow tests whose promise a faster test checks, too, or that test the test kit. They must not use `seeds`.
    only_in_extended: &'static [&'static str],
    /// Slow tests that don't use `seeds`, so that a second run would add nothing.
    only_in_test: &'static [&'static str],
}

const SPLITS: &[Split] = &[
    Split {
        program: "quorate-sim/it",
        only_in_extended: &[
            "a_loop_that_never_waits",
            "lost_responses_in_a_client",
            "node::a_payment_after",
            "node::an_address",
            "replicas::",
            "verdict::five_nodes",
            "verdict::three_nodes",
        ],
        only_in_test: &[
            "collections::",
            "expiry::",
            "locks::",
            "lost_responses_in_a_node",
            "runner::",
        ],
    },
    Split {
        program: "quorate-sim-cluster/it",
        only_in_extended: &[
            "an_older_release_starts",
            "damage::",
            "inject_all_faults_of_their_kind",
            "with_other_numbers_of_nodes",
        ],
        only_in_test: &[
            "during_a_rolling_upgrade",
            "every_kind_of_fault",
            "plans::",
            "rollback_check::",
        ],
    },
    Split {
        program: "quorate-sim-models/it",
        only_in_extended: &["by_counting", "lost_message_in_two_terms", "three_terms"],
        only_in_test: &["finds_seeded_bugs", "two_terms_of"],
    },
    Split { program: "quorate-sim-deployment/it", only_in_extended: &[], only_in_test: &[BUGS] },
    Split { program: "quorate-sim-gossip/it", only_in_extended: &[], only_in_test: &[] },
    Split { program: "quorate-failover/it", only_in_extended: &[], only_in_test: &[BUGS] },
    Split {
        program: "quorate-membership/it",
        only_in_extended: &[],
        only_in_test: &[BUGS, "hostile::", "running::"],
    },
    Split {
        program: "quorate-multi-master/it",
        only_in_extended: &[],
        only_in_test: &[BUGS, "running::"],
    },
    Split {
        program: "quorate-replication/it",
        only_in_extended: &["a_gigabyte_survives"],
        only_in_test: &[BUGS, "invariants::", "named_master::", "running::"],
    },
];

const BUGS: &str = "seeded_bug_is_found";

/// The part of `test` that `cargo xtask test` runs.
pub(crate) fn first_part(test: Run) -> Run {
    match split_of(&test) {
        Some(split) => without(test, split.only_in_extended),
        None => test,
    }
}

/// The parts of `tests` that `cargo xtask extended` runs.
///
/// # Panics
///
/// If a program of the table is missing, because its other seeds would never run.
pub(crate) fn second_parts(tests: &[Run]) -> Vec<Run> {
    let second_part = |split: &Split| {
        let test = find(tests, split.program).named(&format!("{}, second part", split.program));
        without(test, split.only_in_test).with("SEEDS", "rest")
    };
    SPLITS.iter().map(second_part).collect()
}

/// # Panics
///
/// If no program has this name.
pub(crate) fn find(tests: &[Run], name: &str) -> Run {
    let test = tests.iter().find(|test| test.name == name);
    test.unwrap_or_else(|| panic!("there is no test program `{name}`")).clone()
}

fn split_of(test: &Run) -> Option<&'static Split> {
    SPLITS.iter().find(|split| split.program == test.name)
}

fn without(test: Run, filters: &[&str]) -> Run {
    filters.iter().fold(test, |test, filter| test.filtered(&["--skip", filter]))
}
