//! `cargo xtask searches`, and the optimised build that it shares with `sim` and `fuzz`.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use xtask::say;

use crate::cargo::{cargo_command, command, exit_code, has_nextest, succeeds, target};
use crate::parts::all_pass;

const HELP: &str = "\
Tests the protocols and the simulators in an optimised build, with all seeds and the tests that are marked as slow.

Usage: cargo xtask searches [OPTIONS OF `cargo nextest run`]

  cargo xtask searches -E 'package(quorate-election)'   one crate
  SEEDS=2000 cargo xtask searches convergence::         some tests, with more seeds

Only the crates with searches are in this build. For the others, use `cargo test -p CRATE -- --include-ignored NAME`.";

/// The exit code of nextest if it has selected nothing.
const NO_TESTS: u8 = 4;

/// The packages that have no searches. Their tests would take longer to optimise than to run.
const WITHOUT_SEARCHES: &[&str] = &[
    "quorate",
    "quorate-api",
    "quorate-client",
    "quorate-config",
    "quorate-core",
    "quorate-ctl",
    "quorate-dist-state",
    "quorate-etcd",
    "quorate-examples",
    "quorate-health",
    "quorate-kubernetes",
    "quorate-kv",
    "quorate-lock",
    "quorate-machine",
    "quorate-node",
    "quorate-postgres",
    "quorate-python",
    "quorate-raft",
    "quorate-supervisor",
    "quorate-tests",
    "quorate-tls",
    "quorate-tokio",
    "quorate-wire",
    "simulator-examples",
    "xtask-demo",
];

/// The packages with simulations of whole nodes, and the tools. CI runs these, so they are a build of their own. The
/// searches of the remaining packages, those of the protocols, are a second build.
const SIMULATIONS: &[&str] = &[
    "quorate-sim",
    "quorate-sim-cluster",
    "quorate-sim-deployment",
    "quorate-testnet",
    "simulated-services",
    "xtask",
    "xtask-product",
    "xtask-rules",
    "xtask-tools",
];

/// The slow tests of those packages that CI runs. The others search for seeded bugs, or try further seeds.
const SLOW_IN_CI: &str = "--filterset=package(/xtask/) | test(/^(cancellation|plans)::/) \
                          | test(invariants_hold_under_every_kind_of_fault)";

/// Lets the simulator seed tokio's random choices, without which a simulated service may not replay.
const SEEDED_TOKIO: &str = "--config=build.rustflags=['--cfg=tokio_unstable']";

pub(crate) fn run(options: &[String]) -> ExitCode {
    if crate::asks_for_help(options) {
        return crate::print_help(options, HELP);
    }
    if !has_nextest() {
        return ExitCode::FAILURE;
    }
    let seeds = std::env::var_os("SEEDS").unwrap_or_else(|| "all".into());
    let codes =
        optimised_tests().map(|mut tests| exit_code(tests.env("SEEDS", &seeds).args(options)));
    let no_tests = ExitCode::from(NO_TESTS);
    if codes == [no_tests; 2] {
        say(&format!("\n{HELP}\nThose are {}.", WITHOUT_SEARCHES.join(", ")));
        return no_tests;
    }
    ExitCode::from(u8::from(!codes.iter().all(|code| [ExitCode::SUCCESS, no_tests].contains(code))))
}

const ALL_TESTS: &[&str] = &["nextest", "run", "--cargo-profile=search", "--run-ignored=all"];
const DOC_TESTS: &[&str] = &["test", "--profile=search", "--doc", "--no-fail-fast"];

fn optimised_tests() -> [Command; 2] {
    [protocol_tests(), of_simulations(ALL_TESTS)]
}

/// Runs the tests of the protocols, including the slow ones.
pub(crate) fn protocol_tests() -> Command {
    of_protocols(ALL_TESTS)
}

/// Runs the tests of the other packages that match `filterset`, in the build of `cargo test`.
pub(crate) fn other_tests(filterset: &str) -> Command {
    let mut cargo = cargo_command();
    let packages = WITHOUT_SEARCHES.join("|");
    cargo.args(["nextest", "run", &format!("--filterset=package(/^({packages})$/) & {filterset}")]);
    cargo
}

/// Runs all searches, and the examples in the documentation of the protocols.
pub(crate) fn all() -> bool {
    all_pass([succeeds(&mut of_protocols(DOC_TESTS)), run(&[]) == ExitCode::SUCCESS])
}

/// Runs the simulations of CI. A test that takes its seeds from `SEEDS` gets two.
pub(crate) fn simulations() -> bool {
    let tests = |options: &[&str]| {
        succeeds(of_simulations(&["nextest", "run", "--cargo-profile=search"]).args(options))
    };
    has_nextest()
        && all_pass([
            tests(&["--run-ignored=only", SLOW_IN_CI]),
            tests(&[]),
            succeeds(&mut of_simulations(DOC_TESTS)),
        ])
}

pub(crate) fn build_simulations() -> bool {
    succeeds(of_simulations(ALL_TESTS).arg("--no-run"))
}

/// Runs the slow tests that the searches leave out.
pub(crate) fn other_slow_tests() -> bool {
    has_nextest() && succeeds(other_tests("all()").arg("--run-ignored=only"))
}

/// Every call selects the same packages. Otherwise cargo would choose other features, and build everything again.
fn of_simulations(arguments: &[&str]) -> Command {
    let mut cargo = cargo_command();
    cargo.args(arguments).arg(SEEDED_TOKIO);
    cargo.args(SIMULATIONS.iter().map(|package| format!("--package={package}")));
    cargo
}

fn of_protocols(arguments: &[&str]) -> Command {
    let mut cargo = cargo_command();
    cargo.args(arguments).args([SEEDED_TOKIO, "--workspace"]);
    let others = WITHOUT_SEARCHES.iter().chain(SIMULATIONS);
    cargo.args(others.map(|package| format!("--exclude={package}")));
    cargo
}

/// Replays the plan of each seeded bug of the cluster, in the build of [`Tools::unchecked`].
pub(crate) fn seeded_bugs_without_assertions() -> bool {
    let mut nextest = unchecked_cargo(&["nextest", "run", "--cargo-profile=unchecked"]);
    nextest.args(["--test=it", "--run-ignored=all", "every_seeded_bug_is_found_by_its_plan"]);
    has_nextest() && succeeds(&mut nextest)
}

/// As [`of_simulations`], for the profile `unchecked`.
fn unchecked_cargo(arguments: &[&str]) -> Command {
    let mut cargo = cargo_command();
    cargo.args(arguments).args(["--package=quorate-sim-cluster", "--package=xtask-tools"]);
    cargo
}

/// A built program with the tasks `sim` and `lin`.
pub(crate) struct Tools(PathBuf);

/// Building a program for its test gives the dependencies the same features as in the other tests.
const BUILD_FOR_TEST: &[&str] = &["build", "--test=simulations"];

impl Tools {
    /// Builds all simulators, with overflow checks and debug assertions, in the build of the searches.
    pub(crate) fn checked() -> Option<Self> {
        Self::build(&mut of_simulations(BUILD_FOR_TEST), "search", "xtask-product")
    }

    /// Leaves out `--scenario product`, which needs the whole product. The crates then have fewer features, so a task
    /// that also runs the searches uses [`checked`](Self::checked) to compile them only once.
    pub(crate) fn without_product() -> Option<Self> {
        let mut cargo = cargo_command();
        cargo.args(["build", SEEDED_TOKIO, "--package=xtask-tools"]);
        Self::build(&mut cargo, "search", "xtask-tools")
    }

    /// Leaves out the product and also the checks, as in a release.
    pub(crate) fn unchecked() -> Option<Self> {
        Self::build(&mut unchecked_cargo(BUILD_FOR_TEST), "unchecked", "xtask-tools")
    }

    fn build(cargo: &mut Command, profile: &str, program: &str) -> Option<Self> {
        let status = cargo.args(["--profile", profile]).status().ok()?;
        status.success().then(|| Self(target().join(profile).join(program)))
    }

    pub(crate) fn command(&self) -> Command {
        command(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use xtask::root;

    use super::*;

    /// Whether a file at or below `path` takes seeds from `quorate-testnet`.
    fn takes_seeds(path: &Path) -> bool {
        let does = |text: String| text.contains("quorate_testnet") && text.contains("seeds(");
        match fs::read_dir(path) {
            Ok(entries) => entries.flatten().any(|entry| takes_seeds(&entry.path())),
            Err(_) => fs::read_to_string(path).is_ok_and(does),
        }
    }

    #[test]
    fn no_package_that_is_left_out_runs_only_some_of_its_seeds() {
        let has_seeds = |folder: &str| takes_seeds(&root().join(folder));
        assert!(has_seeds("crates/quorate-election"));
        let crates = WITHOUT_SEARCHES.iter().map(|package| format!("crates/{package}"));
        let others = ["examples", "tests/src", "tests/tests", "xtask/demo"].map(str::to_owned);
        for folder in crates.chain(others) {
            assert!(!has_seeds(&folder), "nothing would run all seeds in {folder}");
        }
    }
}
