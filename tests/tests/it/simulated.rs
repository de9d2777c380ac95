//! The regression plans of the cluster simulator, and a few of its seeds.
//!
//! The simulator can't be a default member of the workspace, so plain `cargo test` runs it from here.

use std::fs;

use quorate_sim_cluster::{Outcome, Profile, run_plan, run_seed};
use quorate_sim_engine::Plan;

const PLANS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/sim-cluster/tests/plans");

fn violation(outcome: Outcome) -> Option<String> {
    outcome.failure.map(|failure| format!("{}: {}", failure.invariant, failure.message))
}

#[test]
fn regression_plans_pass() {
    let files = fs::read_dir(PLANS).unwrap().map(|entry| entry.unwrap().path());
    let files: Vec<_> = files.filter(|file| file.extension() == Some("toml".as_ref())).collect();
    assert!(files.len() > 100, "{} plans", files.len());
    for file in files {
        let plan = Plan::from_toml(&fs::read_to_string(&file).unwrap());
        let plan = plan.unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        // A plan of the whole product has more nodes, and would pass here without testing anything.
        assert!(plan.nodes <= 9, "{} is not a minimised plan of a cluster", file.display());
        assert_eq!(violation(run_plan(&plan, &Profile::short())), None, "{}", file.display());
    }
}

#[test]
fn invariants_hold_under_random_faults() {
    for seed in 0..8 {
        let outcome = run_seed(seed, &Profile::short());
        assert_eq!(violation(outcome), None, "see `cargo xtask sim replay {seed} --short`");
    }
}
