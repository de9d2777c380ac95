//! Data corruption on disks, and diverged replicas in memory.

use quorate_sim_cluster::{KvOperation, Outcome, Profile, run_plan};
use quorate_sim_engine::{DiskLoss, Fault, MemberAct, Plan, PlannedFault, Seat, Target};

use crate::tell;

const SECOND: u64 = 1_000_000_000;
/// A bit of `Plan::variant`.
const FLIPPED_VALUES: u64 = 16;

/// Three to five nodes without other faults.
fn profile() -> Profile {
    let mut profile = Profile::fair();
    profile.swarm.nodes = (3, 5);
    profile.swarm.calm_at = (20 * SECOND, 25 * SECOND);
    profile
}

/// Runs the first `seeds` plans with the faults that `add` adds. Counts the runs that reach each of
/// `marks`.
fn count(seeds: u64, add: impl Fn(&mut Plan<KvOperation>), marks: [&str; 2]) -> [usize; 2] {
    let profile = profile();
    let outcomes = (0..seeds).map(|seed| {
        let mut plan = profile.plan(seed);
        add(&mut plan);
        plan.faults.sort_by_key(|planned| planned.at);
        let outcome: Outcome = run_plan(&plan, &profile);
        tell(&outcome);
        marks.map(|mark| usize::from(outcome.tally.marks.contains_key(mark)))
    });
    outcomes.fold([0, 0], |[a, b], [c, d]| [a + c, b + d])
}

const fn target(plan: &Plan<KvOperation>) -> Target {
    if plan.seed.is_multiple_of(2) { Target::Leader } else { Target::Seat(Seat(0)) }
}

#[test]
#[ignore = "slow"]
fn a_node_with_a_damaged_disk_is_restored_and_votes_again() {
    let damage = |plan: &mut Plan<KvOperation>| {
        let target = target(plan);
        let middle = plan.calm_at / 2;
        for (at, fault) in [
            // Automatic membership changes are active only after a manual change.
            (middle - 2 * SECOND, Fault::Members { act: MemberAct::Add, target }),
            (middle, Fault::BitRot { target, bits: 64 }),
            (middle + 1, Fault::Crash { target, disk: DiskLoss::Nothing, down: SECOND / 5 }),
        ] {
            plan.faults.push(PlannedFault { at, fault });
        }
    };
    let marks = ["a damaged journal was moved aside", "a member with a new disk votes again"];
    let [aside, voting] = count(60, damage, marks);
    // Half of the seeds enable automatic membership changes.
    assert!(aside >= 12 && voting >= 3, "{aside} put it aside, {voting} vote again");
}

#[test]
#[ignore = "slow"]
fn comparing_states_finds_a_diverged_replica() {
    let alter = |plan: &mut Plan<KvOperation>| {
        plan.variant &= !FLIPPED_VALUES;
        let at = plan.calm_at / 2;
        let fault = Fault::MemoryCorruption { target: target(plan) };
        plan.faults.push(PlannedFault { at, fault });
    };
    let marks = ["a diverged state was detected", "a diverged state was copied"];
    let [found, passed_on] = count(60, alter, marks);
    // Half of the seeds compare the states of replicas.
    assert!(found >= 8 && passed_on <= 3, "{found} found, {passed_on} passed on");
}

#[test]
#[ignore = "slow"]
fn a_flipped_byte_is_found_before_it_is_copied() {
    let flip = |plan: &mut Plan<KvOperation>| {
        plan.variant |= FLIPPED_VALUES;
        let fault = Fault::MemoryCorruption { target: target(plan) };
        plan.faults.push(PlannedFault { at: 2 * SECOND, fault });
    };
    let [found, passed_on] =
        count(60, flip, ["a flipped byte was detected", "a diverged state was copied"]);
    // Some seeds take no snapshots, and in others a comparison comes first.
    assert!(found >= 15 && passed_on == 0, "{found} found, {passed_on} passed on");
}

/// In this run, a node recovers from its own corruption and later installs the corrupted snapshot of another.
#[test]
fn a_copied_corruption_is_not_blamed_on_an_earlier_one() {
    let profile = Profile::long();
    assert!(tell(&run_plan(&profile.plan(1_798_733_823), &profile)));
}
