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

/// `UPDATE_EXPECT=1` rewrites the files.
#[test]
fn the_help_that_xtask_prints_without_a_build_is_current() {
    for command in ["sim", "sim replay", "sim minimise", "sim exhaust", "lin"] {
        let mut tools = Command::new(env!("CARGO_BIN_EXE_xtask-tools"));
        let output = tools.env_clear().args(command.split(' ')).arg("--help").output().unwrap();
        let file = xtask::root().join(format!("xtask/src/help/{}.txt", command.replace(' ', "-")));
        expect_test::expect_file![file].assert_eq(&String::from_utf8_lossy(&output.stdout));
    }
}

#[test]
fn the_scenario_of_the_manual_has_a_timeline_although_it_passes() {
    let guide = include_str!("../../../docs/guides/simulations.md");
    let (_, rest) = guide.split_once("```toml\n").unwrap();
    let (scenario, _) = rest.split_once("```").unwrap();
    assert!(scenario.lines().count() < 20);
    let folder = concat!(env!("CARGO_TARGET_TMPDIR"), "/scenario");
    let _ = std::fs::remove_dir_all(folder);
    let file = format!("{folder}.toml");
    std::fs::write(&file, scenario).unwrap();
    simulate(&["replay", &file, "--report", folder]);
    let timeline = std::fs::read_to_string(format!("{folder}/timeline.html")).unwrap();
    assert!(timeline.contains("crashes for 800 ms") && timeline.contains("paused for 200 ms"));
}
