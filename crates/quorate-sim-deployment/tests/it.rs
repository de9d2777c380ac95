//! Runs some seeds, and shows that the simulation finds each seeded bug.

use quorate_core::choose_mutant;
use quorate_sim_deployment::{MUTANTS, run};
use quorate_testnet::seeds;

#[test]
fn ephemeral_clusters_survive_their_orchestrator() {
    // Seed 250 replaces 200 pods.
    for seed in seeds(100).chain([250]) {
        let run = run(seed);
        assert!(run.violation.is_none() && run.calls > 20, "seed {seed}:\n{run}");
    }
}

#[test]
fn a_seed_always_gives_the_same_run() {
    assert_eq!(run(3), run(3));
}

#[test]
fn each_seeded_bug_is_found() {
    for mutant in MUTANTS {
        choose_mutant(Some(mutant));
        assert!((0..500).any(|seed| run(seed).violation.is_some()), "`{mutant}` was not found");
    }
}
