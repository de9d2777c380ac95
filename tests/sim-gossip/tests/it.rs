//! Membership at scale: invariants of every view, and time limits for detection and recovery.

use std::time::Duration;

use quorate_sim_gossip::{
    Belief, CheckedInvariants, Figures, Gossiper, InvariantViolation, Links, Member, Members,
    MembershipSim, Scenario, Size, Stall,
};
use quorate_testnet::seeds;

const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

fn run(scenario: Scenario, seed: u64, nodes: u32) -> Result<Figures, InvariantViolation> {
    let size = Size { nodes, promises: scenario.invariants() };
    scenario.run::<Member>(Members::default(), seed, size)
}

/// Runs a scenario and requires that it keeps its invariants.
fn kept(scenario: Scenario, seed: u64, nodes: u32) -> Figures {
    let told = |broken: InvariantViolation| panic!("{scenario:?} of {nodes}: {broken}");
    run(scenario, seed, nodes).unwrap_or_else(told)
}

#[test]
fn m6_all_nodes_detect_a_crash() {
    for (nodes, count) in [(2, 4), (3, 8), (32, 6), (150, 3)] {
        for seed in seeds(count) {
            let figures = kept(Scenario::Crash, seed, nodes);
            let suspected = figures.unreachable.last();
            assert!(suspected.is_some_and(|last| *last <= secs(3)), "{nodes} nodes, seed {seed}");
        }
    }
}

#[test]
fn m6_all_nodes_detect_simultaneous_crashes() {
    for seed in seeds(3) {
        kept(Scenario::MassCrash, seed, 100);
    }
}

#[test]
fn m7_no_live_node_is_declared_dead_at_ten_percent_loss() {
    for seed in seeds(3) {
        kept(Scenario::Loss(10, secs(60)), seed, 60);
    }
}

#[test]
fn m7_stalling_nodes_cause_few_false_deaths() {
    for how in [Stall::Frozen, Stall::Blocked] {
        kept(Scenario::Stalls(6, Duration::from_millis(8_200), how), 0, 40);
    }
}

#[test]
fn m7_an_isolated_node_declares_no_other_dead() {
    for seed in seeds(4) {
        kept(Scenario::CutOff(secs(60)), seed, 40);
    }
}

#[test]
fn m8_views_converge_after_a_partition() {
    for (seed, time) in [(0, 60), (1, 60), (2, 3_600)] {
        kept(Scenario::Split(secs(time)), seed, 40);
    }
}

#[test]
fn m8_all_nodes_learn_of_joins_moves_and_leaves() {
    for seed in seeds(5) {
        for scenario in [Scenario::Join, Scenario::Move, Scenario::Leave] {
            kept(scenario, seed, 100);
        }
    }
}

#[test]
fn m8_a_cold_start_from_one_seed_node_converges() {
    for seed in seeds(2) {
        kept(Scenario::ColdBoot, seed, 120);
    }
}

#[test]
fn m9_separate_groups_merge_through_a_common_seed_node() {
    for seed in seeds(3) {
        kept(Scenario::Islands, seed, 60);
    }
}

#[test]
fn m1_to_m5_hold_under_churn_and_views_recover() {
    for seed in seeds(8) {
        kept(Scenario::Storm(secs(60)), seed, 32);
    }
}

#[test]
fn m4_clusters_with_different_names_never_mix() {
    for seed in seeds(3) {
        kept(Scenario::TwoClusters, seed, 40);
    }
}

#[test]
fn a_thousand_nodes_detect_a_crash() {
    kept(Scenario::Crash, 7, 1_000);
}

#[test]
fn equal_seeds_repeat_the_simulation() {
    let storm = || kept(Scenario::Storm(secs(20)), 3, 24);
    assert_eq!(storm().tally, storm().tally);
    let other = kept(Scenario::Storm(secs(20)), 4, 24);
    assert_ne!(storm().tally, other.tally);
    // Checking does not change the run.
    let size = Size { nodes: 24, promises: CheckedInvariants::NONE };
    let unchecked = Scenario::Storm(secs(20)).run::<Member>(Members::default(), 3, size);
    assert_eq!(storm().tally, unchecked.unwrap().tally);
}

#[test]
fn the_count_of_wrong_beliefs_matches_all_views() -> Result<(), InvariantViolation> {
    let weather = Links { replays: 5_000, ..Links::LAN.with_loss(20) };
    let mut sim: MembershipSim<Member> = MembershipSim::new(5, Members::default(), weather);
    sim.warm_start(24);
    sim.stall(3, Stall::Frozen, secs(4));
    sim.crash(5);
    for step in 0..60 {
        sim.run_for(Duration::from_millis(200))?;
        match step {
            10 => sim.leave(7),
            20 => sim.start(5, &[0, 1]),
            30 => sim.split(|node| u8::from(node < 9)),
            _ => {}
        }
        let others = |node: u32| (0..sim.nodes()).filter(move |other| *other != node);
        let mut wrong_beliefs = 0;
        for node in (0..sim.nodes()).filter(|node| sim.runs(*node)) {
            let Some(member) = sim.node(node) else { continue };
            for other in others(node) {
                let held = member.held(other).map_or(Belief::Unknown, |held| held.belief);
                assert_eq!(sim.belief(node, other), held, "step {step}: {node} of {other}");
                let right = if sim.runs(other) { held == Belief::Alive } else { !held.is_live() };
                wrong_beliefs += u64::from(!right);
            }
        }
        assert_eq!(sim.wrong_beliefs(), wrong_beliefs, "step {step}");
    }
    Ok(())
}

/// The simulation finds every seeded bug of the membership protocol.
#[test]
fn finds_seeded_bugs_of_the_membership() {
    for (name, scenario, nodes) in [
        ("membership-resurrects", Scenario::Storm(secs(60)), 24),
        ("suspect-dies-at-once", Scenario::Crash, 24),
        ("death-believed-at-once", Scenario::Storm(secs(60)), 24),
        ("packet-overfilled", Scenario::ColdBoot, 60),
        ("views-not-compared", Scenario::Join, 60),
        ("refutation-forgotten", Scenario::Split(secs(60)), 24),
        ("foreign-name-accepted", Scenario::TwoClusters, 24),
        ("leave-becomes-dead", Scenario::Leave, 24),
        ("deaf-node-accuses", Scenario::CutOff(secs(60)), 24),
    ] {
        quorate_core::choose_mutant(Some(name));
        let found = (0..40).find_map(|seed| run(scenario, seed, nodes).err());
        quorate_core::choose_mutant(None);
        let broken = found.unwrap_or_else(|| panic!("{name} was not found"));
        println!("{name}: {} with seed {}: {}", broken.invariant, broken.seed, broken.message);
    }
}
