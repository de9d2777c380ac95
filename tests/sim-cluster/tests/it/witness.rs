//! Clusters with two data nodes and a witness.

use quorate_core::Rng;
use quorate_sim_cluster::{Act, KvOperation, Profile, trace_plan};
use quorate_sim_engine::{
    DiskLoss, Fault, OperationOutcome, PlannedFault, PlannedOperation, Seat, Target, TraceKind,
};

use crate::{seeds, tell};

const SECOND: u64 = 1_000_000_000;

/// One data node loses power for 10 s, then the other, and so on. Writes must go on each time,
/// whether or not the failed node is the leader.
#[test]
fn writes_continue_without_either_data_node() {
    let mut profile = Profile::fair();
    profile.swarm.nodes = (3, 3);
    profile.witnesses = 1_000_000;
    let mut led = [0, 0];
    for seed in quorate_testnet::seeds(24) {
        let mut plan = profile.plan(seed);
        let mut rng = Rng::stream(seed, "who goes");
        plan.calm_at = 80 * SECOND;
        let first = rng.below(2) as u8;
        let kills = (0..3_u8).map(|n| {
            let at = 10 * SECOND + u64::from(n) * 22 * SECOND + rng.below(2 * SECOND);
            (at, Seat((first + n) % 2))
        });
        let kills: Vec<(u64, Seat)> = kills.collect();
        plan.faults = kills
            .iter()
            .map(|(at, seat)| {
                let target = Target::Seat(*seat);
                let disk = DiskLoss::All;
                let down = 10 * SECOND;
                PlannedFault { at: *at, fault: Fault::Crash { target, disk, down } }
            })
            .collect();
        plan.operations = (0..350)
            .map(|n| PlannedOperation { at: 5 * SECOND + n * SECOND / 5, operation: write(n) })
            .collect();
        let (outcome, trace) = trace_plan(&plan, &profile);
        tell(&outcome);
        for (at, seat) in kills {
            // Enough time for an election and the end of a read lease, even with the slowest
            // settings.
            let window = at + 7 * SECOND..at + 10 * SECOND;
            let is_done = |what: &TraceKind| {
                matches!(what, TraceKind::Ended { outcome: OperationOutcome::Ok, .. })
            };
            let done = trace.iter().filter(|it| window.contains(&it.at) && is_done(&it.what));
            let done = done.count();
            assert!(done >= 5, "seed {seed}: {done} writes without {seat}, after {at}");
            led[usize::from(outcome.failovers.len() > 1)] += 1;
        }
    }
    assert!(led[1] > 0, "leaders must have been among those killed");
}

#[test]
#[ignore = "slow"]
fn invariants_hold_with_a_witness_under_faults() {
    let mut profile = Profile::short();
    profile.swarm.nodes = (3, 4);
    profile.witnesses = 1_000_000;
    let summary = seeds(&profile, 0..200);
    assert!(summary.checked["X12"] > 1_000 && summary.checked["X13"] > 1_000);
}

const fn write(n: u64) -> KvOperation {
    KvOperation {
        client: (n % 4) as u8,
        act: Act::Set,
        key: (n % 8) as u8,
        wait_ms: 1_000,
        retries: 3,
        stall_ms: 0,
        tagged: false,
        dies: false,
        strong: false,
        eventual: false,
        burst: false,
        pair: false,
        by_revision: false,
    }
}
