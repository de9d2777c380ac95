//! Runs the demo, which checks its own results.

use std::process::Command;

#[test]
fn the_demo_passes_its_checks() {
    assert!(Command::new(env!("CARGO_BIN_EXE_xtask-demo")).status().unwrap().success());
}
