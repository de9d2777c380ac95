//! Pauses that must not cost the leader.

use quorate_sim_cluster::{KvOperation, Profile, Scenario, run_plan};
use quorate_sim_engine::{Fault, Plan, PlannedFault, Seat, Target};
use quorate_testnet::seeds;

use crate::tell;

const MILLISECOND: u64 = 1_000_000;

/// Pauses `targets` five times under load, with the default timing, and compares the number of elections with that of
/// an undisturbed run.
fn assert_no_election(nodes: u8, targets: &[Target], millis: u64) {
    let elections = |plan: &Plan<KvOperation>| {
        let outcome = run_plan(plan, &Profile::short());
        tell(&outcome);
        outcome.checked.iter().find(|(invariant, _)| *invariant == "E1").expect("it is checked").1
    };
    for seed in seeds(20) {
        let scenario = Scenario::named("partition").expect("it is listed");
        let mut plan = scenario.plan(seed, nodes).expect("it runs with any number of nodes");
        plan.faults.clear();
        plan.calm_at = 25_000 * MILLISECOND;
        plan.operations.retain(|planned| planned.at < plan.calm_at);
        let undisturbed = elections(&plan);
        for round in 2..7 {
            for &target in targets {
                let fault = Fault::Pause { target, lasting: millis * MILLISECOND };
                plan.faults.push(PlannedFault { at: round * 3_511 * MILLISECOND, fault });
            }
        }
        assert_eq!(elections(&plan), undisturbed, "seed {seed}, {nodes} nodes, {millis} ms");
    }
}

#[test]
fn a_pause_of_all_nodes_causes_no_election() {
    for (nodes, millis) in [(3, 2_500), (5, 400)] {
        let all: Vec<Target> = (0..nodes).map(|seat| Target::Seat(Seat(seat))).collect();
        assert_no_election(nodes, &all, millis);
    }
}

#[test]
fn a_leader_survives_a_pause_of_200_ms() {
    assert_no_election(3, &[Target::Leader], 200);
}
