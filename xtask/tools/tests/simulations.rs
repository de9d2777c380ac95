//! The campaigns of `cargo xtask sim` that CI runs, and the replay of their plans.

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

#[test]
fn a_plan_of_the_product_does_not_pass_as_a_plan_of_a_cluster() {
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/product.toml");
    std::fs::write(file, quorate_sim_deployment::product::plan(7, &[]).to_toml().unwrap()).unwrap();
    let mut tools = Command::new(env!("CARGO_BIN_EXE_xtask-tools"));
    let output = tools.args(["sim", "replay", file]).output().unwrap();
    assert_eq!(output.status.code(), Some(64), "{output:?}");
    assert!(output.stdout.ends_with(b"add `--scenario product`\n"), "{output:?}");
}
