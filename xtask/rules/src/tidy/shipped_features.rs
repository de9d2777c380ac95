//! Keeps the simulator's features out of the programs that users build.

use std::process::Command;

use xtask::root;

/// They add seeded bugs, or replace clocks, sockets and disks.
const SIMULATOR_FEATURES: &[&str] = &["mutants", "rare", "simulated"];

/// Plain `cargo build`, and the packages of shipped programs with all their features.
const BUILDS: &[&[&str]] = &[
    &[],
    &["--all-features", "-p=quorate", "-p=quorate-node", "-p=quorate-python"],
    &["-p=quorate-examples", "-p=xtask-demo"],
];

pub(super) fn violations() -> Vec<String> {
    let mut broken = Vec::new();
    for options in BUILDS {
        for package in with_simulator_features(options) {
            let build = options.join(" ");
            broken.push(format!("`cargo build {build}` enables a simulator feature: {package}"));
        }
    }
    broken
}

/// The packages that have such a feature in `cargo build` with these options.
fn with_simulator_features(options: &[&str]) -> Vec<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--edges=no-dev", "--prefix=none", "--format={lib} {f}"]).args(options);
    let output = cargo.current_dir(root()).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let has_one =
        |line: &&str| line.split([' ', ',']).any(|word| SIMULATOR_FEATURES.contains(&word));
    let tree = String::from_utf8_lossy(&output.stdout);
    tree.lines().filter(|line| !line.ends_with("(*)")).filter(has_one).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_that_includes_the_simulator_is_detected() {
        let found = with_simulator_features(&["-p=quorate-node", "-p=quorate-sim-engine"]);
        assert!(found.iter().any(|package| package.starts_with("quorate_core ")), "{found:?}");
    }
}
