//! The simulation finds every seeded bug.

use quorate_core::{choose_mutant, mutant_reached};
use quorate_testnet::catch_violation;

use crate::simulation::{
    run_with_broken_home, run_with_faults, run_with_leader_changes, run_with_stuck_program,
};

type Run = fn(u64);

/// A seeded bug, the simulation that finds it, the seed to begin with, and the invariants that the bug can
/// violate. Another first seed only makes the search longer.
const BUGS: &[(&str, Run, u64, &str)] = &[
    ("acting-time-without-reserve", run_with_faults, 0, "P1 P2"),
    ("lease-from-answer", run_with_faults, 1435, "P1 P2"),
    ("one-owner-per-life", run_with_faults, 3876, "P1 P2"),
    ("one-owner-per-node", run_with_faults, 0, "P1 P2"),
    ("release-before-the-end", run_with_faults, 0, "P1 P2"),
    ("standby-acts", run_with_faults, 0, "P3"),
    ("act-before-record", run_with_faults, 0, "P4"),
    ("pause-ignored", run_with_faults, 0, "P4"),
    ("extend-without-end", run_with_stuck_program, 0, "P5"),
    ("order-without-end", run_with_faults, 0, "P5"),
    ("failback-without-limit", run_with_broken_home, 0, "P5"),
    ("extension-without-retry", run_with_leader_changes, 0, "P6"),
];

#[test]
#[ignore = "slow"]
fn every_seeded_bug_is_found() {
    for (name, run, first, invariant) in BUGS {
        choose_mutant(Some(name));
        let found = [*first]
            .into_iter()
            .chain(0..2_000)
            .find_map(|seed| Some((seed, catch_violation(|| run(seed)).err()?)));
        let reached = mutant_reached();
        choose_mutant(None);
        println!("{name}: {found:?}");
        let is_right = found.is_some_and(|(_, violation)| {
            invariant.split(' ').any(|invariant| violation.contains(invariant))
        });
        assert!(
            is_right && reached > 0,
            "{name} does not violate {invariant}; reached {reached} times"
        );
    }
}
