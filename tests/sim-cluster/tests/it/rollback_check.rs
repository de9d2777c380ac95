//! Rollback detection: disks restored from an old copy.

use quorate_sim_cluster::{Profile, run_plan};
use quorate_sim_engine::{DiskLoss, Fault, PlannedFault, Seat, Target};

use crate::tell;

const SECOND: u64 = 1_000_000_000;

/// All nodes restart, so that a copy of each disk exists. Some seconds later one node crashes and
/// restarts on that copy. Without other faults some peer remembers a newer state and must detect
/// the rollback.
#[test]
#[ignore = "slow"]
fn a_disk_restored_from_an_old_copy_is_detected() {
    let mut profile = Profile::fair();
    profile.swarm.nodes = (3, 5);
    profile.swarm.calm_at = (18 * SECOND, 25 * SECOND);
    let mut recognised = 0;
    let mut missed = 0;
    for seed in 0..60 {
        let mut plan = profile.plan(seed);
        for seat in 0..plan.nodes {
            let at = plan.calm_at / 2 + u64::from(seat) * SECOND;
            let fault = Fault::Restart { target: Target::Seat(Seat(seat)), down: SECOND / 5 };
            plan.faults.push(PlannedFault { at, fault });
        }
        let target = if seed % 2 == 0 { Target::Leader } else { Target::Follower };
        let fault = Fault::Crash { target, disk: DiskLoss::Older, down: SECOND / 3 };
        plan.faults.push(PlannedFault { at: plan.calm_at - 2 * SECOND, fault });
        let outcome = run_plan(&plan, &profile);
        tell(&outcome);
        let met = |mark: &str| usize::from(outcome.tally.marks.contains_key(mark));
        recognised += met("an older copy of a disk was detected");
        missed += met("an older copy of a disk was not detected");
    }
    assert!(recognised >= 20 && missed == 0, "{recognised} recognised, {missed} missed");
}
