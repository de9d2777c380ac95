//! Rolling upgrades: two releases in one cluster.

use quorate_sim_cluster::{Profile, Summary, run_plan};
use quorate_sim_engine::{FaultKind, FaultSet, PlannedFault};

use crate::tell;

const SECOND: u64 = 1_000_000_000;

/// Runs in which all nodes start with the older release and are upgraded.
fn upgrades(profile: &Profile, runs: usize) -> Summary {
    let is_upgrade = |planned: &PlannedFault| planned.fault.kind() == FaultKind::Versions;
    let plans = (0..).map(|seed| profile.plan(seed));
    let mixed = plans.filter(|plan| plan.faults.iter().any(is_upgrade));
    let mut summary = Summary::default();
    for plan in mixed.take(runs) {
        let outcome = run_plan(&plan, profile);
        tell(&outcome);
        summary.add(&outcome);
    }
    summary
}

#[test]
#[ignore = "slow"]
fn invariants_hold_during_a_rolling_upgrade() {
    let mut profile = Profile::short();
    profile.swarm.calm_at = (5 * SECOND, 15 * SECOND);
    let summary = upgrades(&profile, 150);
    assert!(summary.checked["E2"] > 1_000, "{:?}", summary.checked);
    assert!(summary.checked["X23"] > 30, "{:?}", summary.checked);
}

#[test]
#[ignore = "slow"]
fn an_older_release_starts_only_before_format_3_begins() {
    let mut profile = Profile::short();
    profile.swarm.calm_at = (5 * SECOND, 15 * SECOND);
    profile.swarm.kinds = FaultSet::only(FaultKind::Versions);
    let summary = upgrades(&profile, 100);
    let met = |mark: &str| summary.tally.marks.get(mark).copied().unwrap_or_default();
    assert!(met("format 3 began") > 80, "{:?}", summary.tally.marks);
    assert!(
        met("an older release refused the data of a newer one") > 10,
        "{:?}",
        summary.tally.marks
    );
}
