//! `cargo xtask release-check`: the checks that a release needs in addition to CI. Each does a fixed amount of work.

use std::env;
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use xtask::{root, say};

use crate::cargo::{cargo, command, has_nextest, is_installed, status_within, succeeds, target};
use crate::parts::{self, Part, all_pass};
use crate::releases::PREVIOUS;
use crate::searches::{self, Tools};
use crate::skips::{Allowed, skip};
use crate::workspaces::build_as_shipped;
use crate::{bench, demo, dist, external, outside, platforms, python};

const TASK: &str = "release-check";

const PARTS: &[Part] = &[
    Part { name: "workflow", about: "Checks the GitHub workflow with actionlint", run: workflow },
    Part {
        name: "deny",
        about: "Checks the licenses, sources and advisories of all dependencies with cargo-deny",
        run: deny,
    },
    Part {
        name: "demo",
        about: "Builds and runs the demo with its own profile, as users do",
        run: || demo::run(&[]) == ExitCode::SUCCESS,
    },
    Part {
        name: "outside",
        about: "Builds all crates from their packages, their documentation as on docs.rs, and the example programs",
        run: outside::run,
    },
    Part {
        name: "platforms",
        about: "Checks macOS and Windows, and runs the demo under wine",
        run: platforms::run,
    },
    Part { name: "benches", about: "Lints and tests the benchmarks", run: bench::check },
    Part {
        name: "shipped",
        about: "Runs end-to-end tests against a `quorated` without the simulator's features",
        run: shipped,
    },
    Part {
        name: "older",
        about: "Upgrades from the previous release under load, also with the stores and a large state",
        run: || PREVIOUS.test_upgrade("all()"),
    },
    Part {
        name: "machines",
        about: "Runs the longer variants of `setup` under systemd, such as a year with the Python package",
        run: machines,
    },
    Part {
        name: "release",
        about: "Runs the end-to-end tests, and the dashboard at full size, against the `quorated` of the release archive",
        run: release,
    },
    Part {
        name: "python",
        about: "Installs the Python package as a wheel, and runs its tests at their full size",
        run: python::wheels,
    },
];

/// The parts that need only CPU time. They run at a low priority beside the others, which often wait.
const SIMULATIONS: &[Part] = &[
    Part {
        name: "searches",
        about: "Tests the protocols and the simulators with all seeds, model checks them, and finds the seeded bugs",
        run: searches::all,
    },
    Part {
        name: "hashes",
        about: "Compares the simulated runs of two builds, with and without debug assertions",
        run: hashes,
    },
    Part {
        name: "bugs",
        about: "Finds each seeded bug of the cluster with its plan, without debug assertions",
        run: searches::seeded_bugs_without_assertions,
    },
    Part {
        name: "exhaust",
        about: "Model checks small clusters within large bounds",
        run: || simulate(&["exhaust"]),
    },
    Part {
        name: "members",
        about: "Simulates gossip in a cluster of 300 nodes",
        run: || simulate(&["--members=300"]),
    },
    Part {
        name: "scenarios",
        about: "Gives the two slowest scenarios the 20 seeds that the others have in the searches",
        run: scenarios,
    },
];

pub(crate) fn run(options: &[String]) -> ExitCode {
    let mut names = Vec::new();
    let mut selection = Vec::new();
    let mut words = crate::split_options(options).into_iter().peekable();
    while let Some(word) = words.next() {
        if word == "--allow-skip"
            && let Some(name) = words.next_if(|name| !name.starts_with('-'))
        {
            names.push(name);
        } else {
            selection.push(word.to_owned());
        }
    }
    let allowed = Allowed::Only(&names);
    if !selection.is_empty() {
        return parts::run(TASK, &[PARTS, SIMULATIONS].concat(), &selection, allowed);
    }
    parts::run_with_background(TASK, PARTS, SIMULATIONS, options, allowed)
}

fn workflow() -> bool {
    if !is_installed("actionlint") {
        skip("the workflow", "actionlint is not installed");
        return true;
    }
    succeeds(command("actionlint").arg(".github/workflows/ci.yml").current_dir(root()))
}

fn deny() -> bool {
    if !is_installed("cargo-deny") {
        skip("cargo deny", "install it with `cargo install --locked cargo-deny`");
        return true;
    }
    let mut checks = vec!["licenses", "bans", "sources"];
    // The weekly run of the workflow exists for the advisories, so they must not be skipped there.
    let is_required = env::var_os("GITHUB_ACTIONS").is_some();
    if is_required || cargo(&["deny", "fetch", "db"]) {
        checks.push("advisories");
    } else {
        skip("advisories", "the advisory database cannot be fetched");
    }
    cargo(&[&["deny", "--workspace", "--all-features", "check"], &checks[..]].concat())
}

/// Cargo enables the features of dev-dependencies in the programs that it builds for tests, and the simulator's
/// features change the code for clocks and storage. This part tests that code as it ships.
fn shipped() -> bool {
    let output = target().join("shipped");
    has_nextest()
        && build_as_shipped(root(), &["--package=quorate-node"], &output)
        && succeeds(external::nextest("shipped").env("QUORATED", output.join("debug/quorated")))
}

fn machines() -> bool {
    let Some(package) = python::built_copy() else { return false };
    let mut tests = external::nextest("machines");
    has_nextest() && succeeds(tests.arg("--run-ignored=all").env("QUORATE_PYTHON_PATH", package))
}

fn release() -> bool {
    if !has_nextest() {
        return false;
    }
    let Ok(programs) = dist::programs() else { return false };
    let mut tests = external::nextest("processes");
    succeeds(tests.arg("--run-ignored=all").env("QUORATED", programs.join("quorated")))
}

/// Whether equal seeds give equal runs in two different builds.
fn hashes() -> bool {
    let Some(checked) = Tools::checked().and_then(hashes_of) else { return false };
    let Some(unchecked) = Tools::unchecked().and_then(hashes_of) else { return false };
    let equal = checked.iter().filter(|line| unchecked.contains(line)).count();
    say(&format!("{equal} of {HASHED_SEEDS} hashes are equal"));
    equal == HASHED_SEEDS
}

const HASHED_SEEDS: usize = 1_000;

/// A line with the seed and the hash of each run; `None` if a run fails.
fn hashes_of(tools: Tools) -> Option<Vec<String>> {
    let mut sim = tools.command();
    sim.args(["sim", "--hashes", &format!("--seeds=0..{HASHED_SEEDS}")]);
    let output = sim.stderr(Stdio::inherit()).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() {
        say(&text);
        return None;
    }
    Some(text.lines().filter(|line| is_seed_and_hash(line)).map(str::to_owned).collect())
}

fn is_seed_and_hash(line: &str) -> bool {
    line.split_once(' ').is_some_and(|(seed, hash)| seed.parse::<u64>().is_ok() && hash.len() == 32)
}

fn scenarios() -> bool {
    // After its campaign, `sim` checks the expected result of a scenario with 20 seeds.
    let run = |name| simulate(&["--scenario", name, "--seeds=0..1"]);
    all_pass(["leader-crash", "geo"].map(run))
}

/// Several times what a simulation needs, even while the other parts keep all cores busy.
const DEADLINE: Duration = Duration::from_secs(3 * 60 * 60);

fn simulate(options: &[&str]) -> bool {
    let Some(tools) = Tools::checked() else { return false };
    let status = status_within(tools.command().arg("sim").args(options), DEADLINE);
    match status {
        Ok(Some(status)) => return status.success(),
        Ok(None) => say(&format!("killed after {DEADLINE:?}")),
        Err(error) => say(&format!("cannot run the simulator: {error}")),
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_line_with_the_length_of_a_hash_is_not_compared() {
        assert!(is_seed_and_hash("1 ae58fbb563a9f422221c6fa969bf2cf8"));
        assert!(!is_seed_and_hash(&format!(" {:32}", " simulated hours  0.0")));
    }
}
