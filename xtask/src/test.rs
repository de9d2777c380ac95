//! `cargo xtask test`: the tests of the core, which need only Rust and a C compiler.

use std::process::ExitCode;

use crate::cargo::{Build, is_library, root};
use crate::split::first_part;
use crate::suite::{Run, Suite, build_tests};

const HELP: &str = "\
Tests every promise of the core, in the simulator and with real processes. Needs only Rust and a C compiler.

Usage: cargo xtask test [--only TEXT]

  --only TEXT   Run only checks whose names contain TEXT: `tests/it`, `simulation`, `quorate-election`.
                With the whole name of a folder in `crates`, nothing else is built. That crate is
                tested with all its features, and with the examples in its documentation

The output of each check is in target/test-logs. The output of failed checks is printed, too.
`cargo xtask lint` and `cargo xtask extended` run the other checks of CI.";

/// These begin first, so that none of them runs alone at the end.
const LONGEST: &[&str] =
    &["tests/it", "quorate-sim/it", "quorate-sim-cluster/it", "quorate-sim-deployment/it"];

/// The seeds for `cargo xtask sim`. `cargo xtask extended` runs later ones, and in the tests of
/// `quorate-sim-cluster` the earlier ones, whose coverage is checked.
const SEEDS: &str = "192..240";

pub(crate) fn run(options: &[String]) -> ExitCode {
    let only = match crate::only(options, HELP) {
        Ok(only) => only,
        Err(code) => return code,
    };
    let mut suite = Suite::begin();
    let is_crate = !only.is_empty() && root().join("crates").join(only).is_dir();
    let checks = if is_crate { checks_of_crate(only) } else { checks_of_project() };
    let Some(mut checks) = checks else { return ExitCode::FAILURE };
    suite.report_build();

    checks.retain(|check| check.name.contains(only));
    checks.sort_by_key(|check| !LONGEST.contains(&check.name.as_str()));
    let (waiting, busy) =
        checks.into_iter().partition(|check| check.mostly_waits() || check.name == "demo");
    suite.run_all(waiting, busy);
    suite.end()
}

fn checks_of_project() -> Option<Vec<Run>> {
    let build = Build::CHECKED;
    let tests = build_tests(build.cargo("build", None))?;
    let mut checks: Vec<Run> = tests.into_iter().filter_map(first_part).collect();
    checks.extend([
        Run::new("demo", build.program("xtask-demo"), &[], root()),
        rules(),
        simulation(SEEDS),
    ]);
    Some(checks)
}

fn checks_of_crate(name: &str) -> Option<Vec<Run>> {
    let package = format!("--package={name}");
    let mut checks = build_tests(Build::CHECKED.cargo("build", Some(&package)))?;
    if is_library(&root().join("crates").join(name)) {
        let arguments = ["test", "--doc", "--all-features"];
        checks.push(Run::cargo(&format!("{name}/doc"), &arguments, &[&package]));
    }
    Some(checks)
}

pub(crate) fn rules() -> Run {
    tools("rules", &["tidy"])
}

pub(crate) fn simulation(seeds: &str) -> Run {
    tools("simulation", &["sim", "--seeds", seeds])
}

pub(crate) fn product_simulation() -> Run {
    tools("simulation of the product", &["sim", "--scenario=product", "--seeds=0..50"])
}

fn tools(name: &str, arguments: &[&str]) -> Run {
    Run::new(name, Build::CHECKED.program("xtask-tools"), arguments, root())
}
