//! Calls `cargo xtask` as a contributor does.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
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

#[test]
fn the_release_check_reports_the_parts_that_fail_in_the_background() {
    // A copy takes its parent directory for the build directory, and so leaves the real one alone.
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("release-check/debug");
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    fs::hard_link(env!("CARGO_BIN_EXE_xtask"), folder.join("xtask")).unwrap();
    symlink("/usr/bin/nice", folder.join("nice")).unwrap();
    let mut without_cargo = Command::new(folder.join("xtask"));
    let output = without_cargo.arg("release-check").env_clear().env("PATH", &folder).output();
    let text = String::from_utf8(output.unwrap().stdout).unwrap();
    for part in ["benches", "hashes", "scenarios"] {
        assert!(text.contains(&format!("release-check --only {part}`")), "{text}");
    }
    assert!(text.contains("the simulations FAILED"), "{text}");
}
