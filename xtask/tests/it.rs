//! Calls `cargo xtask` as a contributor does.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

const ECHO_CARGO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/echo-cargo");
const RELEASE_CARGO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/release-cargo");

fn xtask(arguments: &[&str]) -> Command {
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    xtask.args(arguments).env("QUORATE_SKIPPED", concat!(env!("CARGO_TARGET_TMPDIR"), "/skipped"));
    xtask
}

/// A new build directory and a copy of xtask in it, which leaves the real directory alone.
fn with_own_target(name: &str) -> (PathBuf, Command) {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&target);
    fs::create_dir_all(target.join("debug")).expect("the directory is writable");
    let program = target.join("debug/xtask");
    fs::hard_link(env!("CARGO_BIN_EXE_xtask"), &program).expect("the directory is writable");
    let mut xtask = Command::new(program);
    xtask.env_clear().env("PATH", &target);
    (target, xtask)
}

/// Puts `program` where cargo would have built a simulator.
fn stand_in(program: &str, path: &Path) {
    fs::create_dir(path.with_file_name("")).expect("the directory is writable");
    symlink(program, path).expect("the directory is writable");
}

#[test]
fn a_part_that_lacks_its_tool_is_summarised_as_incomplete() {
    let output = xtask(&["lint", "--only", "ruff"]).env("PATH", "").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("incomplete\n    SKIPPED ruff: "), "{text}");
}

#[test]
fn the_release_check_fails_after_a_skip_unless_a_flag_allows_that_one() {
    for (allowed, code) in [("advisories", 1), ("the workflow", 0)] {
        let (_, mut without_tools) = with_own_target("skips");
        let arguments = ["release-check", "--allow-skip", allowed, "--only", "workflow"];
        let output = without_tools.args(arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{text}");
        assert_eq!(text.contains("add `--allow-skip 'the workflow'`"), code == 1, "{text}");
    }
}

#[test]
fn the_simulator_explains_itself_without_a_build() {
    for (words, usage) in
        [("sim --help", "sim ["), ("sim replay -h", "sim replay "), ("lin -h", "lin ")]
    {
        let output =
            xtask(&Vec::from_iter(words.split(' '))).env("CARGO", "false").output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success() && text.contains(&format!("Usage: cargo xtask {usage}")),
            "{text}"
        );
    }
}

#[test]
fn only_the_scenario_product_builds_the_product() {
    for (words, program) in [
        ("sim --seeds 0..100", "xtask-tools"),
        ("sim --scenario geo --report product", "xtask-tools"),
        ("sim --scenario product", "xtask-product"),
        ("sim replay 7 --scenario=product", "xtask-product"),
    ] {
        let (target, mut xtask) = with_own_target("scenarios");
        stand_in("/bin/true", &target.join("search").join(program));
        let output = xtask.args(words.split(' ')).env("CARGO", ECHO_CARGO).output().unwrap();
        assert!(output.status.success(), "{words}: {output:?}");
        let call = String::from_utf8_lossy(&output.stdout);
        assert_eq!(call.contains("xtask-product"), program == "xtask-product", "{words}: {call}");
    }
}

#[test]
fn asking_for_help_starts_no_campaign() {
    let output = xtask(&["campaign", "--help"]).env("CARGO", "false").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("\n  campaign bugs "), "{output:?}");
}

#[test]
fn the_release_check_reports_the_parts_that_fail_in_the_background() {
    let (target, mut without_cargo) = with_own_target("release-check");
    symlink("/usr/bin/nice", target.join("nice")).unwrap();
    let output = without_cargo.arg("release-check").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{text}");
    for part in ["benches", "hashes", "scenarios"] {
        assert!(text.contains(&format!("release-check --only {part}`")), "{text}");
    }
    assert!(text.contains("the simulations FAILED"), "{text}");
}

#[test]
fn the_searches_include_all_seeds_and_the_slow_tests() {
    let output =
        xtask(&["searches"]).env("CARGO", ECHO_CARGO).env_remove("SEEDS").output().unwrap();
    let call = String::from_utf8_lossy(&output.stdout);
    assert!(call.starts_with("SEEDS=all nextest run "), "{call}");
    assert!(call.contains(" --run-ignored=all "), "{call}");
}

#[test]
fn a_search_that_selects_nothing_names_the_crates_that_it_leaves_out() {
    let output = xtask(&["searches", "missing"]).env("CARGO", ECHO_CARGO).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(!output.status.success() && text.contains(", quorate-lock, "), "{text}");
}

#[test]
fn fuzz_includes_the_slow_property_tests_and_fails_if_a_batch_does() {
    for (simulator, code) in [("/bin/true", 0), ("/bin/false", 1)] {
        let (target, mut xtask) = with_own_target("fuzz");
        stand_in(simulator, &target.join("search/xtask-product"));
        let output = xtask.args(["fuzz", "--budget=1s"]).env("CARGO", ECHO_CARGO).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{text}");
        let calls = text.lines().filter(|line| line.starts_with("SEEDS= nextest run "));
        assert_eq!(calls.filter(|call| call.contains(" --run-ignored=all ")).count(), 2, "{text}");
    }
}

#[test]
fn a_failed_simulation_fails_the_release_check_and_the_search_for_seeded_bugs() {
    for (arguments, checked, unchecked, code) in [
        (["release-check", "--only=members"], "/bin/true", "/bin/true", 0),
        (["release-check", "--only=members"], "/bin/false", "/bin/true", 1),
        (["campaign", "bugs"], "/bin/true", "/bin/true", 0),
        (["campaign", "bugs"], "/bin/false", "/bin/true", 1),
        (["campaign", "bugs"], "/bin/true", "/bin/false", 1),
    ] {
        let (target, mut xtask) = with_own_target("simulations");
        stand_in(checked, &target.join("search/xtask-product"));
        stand_in(unchecked, &target.join("unchecked/xtask-tools"));
        let output = xtask.args(arguments).env("CARGO", ECHO_CARGO).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {output:?}");
    }
}

/// Runs `dist` in a build directory with two programs and an earlier wheel. Scripts stand in for the compilers.
fn dist(name: &str, build: &str) -> (PathBuf, bool) {
    let (target, mut xtask) = with_own_target(name);
    let setup = r#"
        mkdir -p dist artifacts python/maturin/bin
        touch artifacts/earlier.whl
        cp /bin/true dist/quorated
        cp /bin/true dist/quoratectl
        ln -s /bin/true python3
        cd python/maturin/bin
        ln -s /bin/true pip
        printf '#!/bin/sh\nwhile [ "$1" != --out ]; do shift; done; touch "$2/new.whl"' >maturin
        chmod +x maturin
    "#;
    shell(&target, setup);
    xtask.env("PATH", format!("{}:/usr/bin:/bin", target.display()));
    xtask.env("CARGO", RELEASE_CARGO).env("BUILD", build);
    let output = xtask.arg("dist").output().expect("xtask is built");
    (target.join("artifacts"), output.status.success())
}

fn shell(directory: &Path, script: &str) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).env("LC_ALL", "C").current_dir(directory);
    let output = shell.output().expect("sh runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn dist_packs_the_programs_and_has_checksums_of_exactly_its_own_files() {
    let (artifacts, has_passed) = dist("dist", "true");
    assert!(has_passed);
    let name = format!("quorate-{}-linux-{}", env!("CARGO_PKG_VERSION"), std::env::consts::ARCH);
    let checked = shell(&artifacts, "sha256sum --check SHA256SUMS");
    assert_eq!(checked, format!("new.whl: OK\n{name}.tar.gz: OK\n"));
    let files = shell(&artifacts, &format!("tar -xzf {name}.tar.gz; {name}/quorated; ls {name}"));
    assert_eq!(files, "LICENSE-APACHE\nLICENSE-MIT\nLICENSE-THIRD-PARTY\nquoratectl\nquorated\n");
}

#[test]
fn dist_does_not_pack_earlier_programs_after_a_failed_build() {
    let (artifacts, has_passed) = dist("failed-dist", "false");
    assert!(!has_passed);
    assert_eq!(shell(&artifacts, "ls"), "new.whl\n");
}
