//! The campaigns of `cargo xtask sim` that CI runs.

use std::process::Command;

fn simulate(options: &[&str]) {
    let status = Command::new(env!("CARGO_BIN_EXE_xtask-tools")).arg("sim").args(options).status();
    assert!(status.expect("the program starts").success(), "cargo xtask sim {}", options.join(" "));
}

/// The tests of `quorate-sim-cluster` run the earlier seeds, and check their coverage.
#[test]
#[ignore = "slow"]
fn clusters_keep_their_invariants() {
    simulate(&["--seeds=192..1000"]);
}

#[test]
#[ignore = "slow"]
fn the_product_keeps_its_invariants_through_every_action() {
    simulate(&["--scenario=product", "--seeds=0..50"]);
}
