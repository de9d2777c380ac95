//! Calls `cargo xtask` as a contributor does.

use std::process::Command;

fn xtask(arguments: &[&str]) -> Command {
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    xtask.args(arguments).env("QUORATE_SKIPPED", concat!(env!("CARGO_TARGET_TMPDIR"), "/skipped"));
    xtask
}

#[test]
fn a_part_that_lacks_its_tool_is_summarised_as_incomplete() {
    let output = xtask(&["lint", "--only", "ruff"]).env("PATH", "").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("incomplete\n    SKIPPED ruff: "), "{text}");
}

#[test]
fn the_test_alias_fails_if_it_selects_nothing() {
    let output = xtask(&["test", "--only", "simulation"]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && text.contains("`simulation`"), "{text}");
}

#[test]
fn asking_for_help_starts_no_campaign() {
    let output = xtask(&["campaign", "seeds", "--help"]).env("CARGO", "false").output().unwrap();
    assert!(output.status.success() && output.stdout.starts_with(b"Usage: "), "{output:?}");
}
