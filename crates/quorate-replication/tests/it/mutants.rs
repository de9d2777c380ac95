//! The simulated cluster finds every seeded bug.

use quorate_core::{choose_mutant, mutant_reached};
use quorate_testnet::catch_violation;

use crate::named_master::of_three;
use crate::support::cluster::run;
use crate::support::faults::Faults;

const MUTANTS: [&str; 12] = [
    "append-ignores-prev",
    "apply-uncommitted",
    "commit-at-minority",
    "commit-older-term-by-counting",
    "follower-acks-before-persist",
    "leader-counts-undurable-self",
    "no-truncate-on-conflict",
    "read-before-own-commit",
    "read-without-probe",
    "snapshot-keeps-conflicting-tail",
    "stale-leader-append-accepted",
    "truncate-below-commit",
];

fn assert_found(names: &[&str], faults: fn(u64) -> Faults) {
    let is_missed = |name: &&&str| {
        choose_mutant(Some(name));
        let run = |seed: u64| catch_violation(|| run(seed..seed + 1, faults));
        let found = (0..2_000).find(|seed| run(*seed).is_err());
        eprintln!("{name}: seed {found:?}, reached {} times", mutant_reached());
        choose_mutant(None);
        // The bug must be the cause of the violation.
        found.is_none_or(|seed| run(seed).is_err())
    };
    let missed: Vec<_> = names.iter().filter(is_missed).collect();
    assert!(missed.is_empty(), "not found: {missed:?}");
}

#[test]
#[ignore = "slow"]
fn every_seeded_bug_is_found() {
    assert_found(&MUTANTS, Faults::mixed);
}

#[test]
#[ignore = "slow"]
fn every_seeded_bug_is_found_under_named_masters() {
    let promises =
        ["foreign-adopts-own-log", "foreign-promise-not-durable", "foreign-promises-twice"];
    assert_found(&promises, of_three);
    // Breaks X18: the two quorums need not share a voter.
    assert_found(&["vote-by-old-half"], of_three);
}
