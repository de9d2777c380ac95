//! The campaign of `cargo xtask sim --scenario product` that CI runs, and the replay of its plans.

use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_xtask-product");

#[test]
#[ignore = "slow"]
fn the_product_keeps_its_invariants_through_every_action() {
    let status =
        Command::new(PROGRAM).args(["sim", "--scenario=product", "--seeds=0..50"]).status();
    assert!(status.unwrap().success());
}

#[test]
fn a_plan_of_the_product_does_not_pass_as_a_plan_of_a_cluster() {
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/product.toml");
    std::fs::write(file, quorate_sim_deployment::product::plan(7, &[]).to_toml().unwrap()).unwrap();
    let output = Command::new(PROGRAM).args(["sim", "replay", file]).output().unwrap();
    assert_eq!(output.status.code(), Some(64), "{output:?}");
    assert!(output.stdout.ends_with(b"add `--scenario product`\n"), "{output:?}");
}
