//! `cargo xtask extended`: the tests that `cargo xtask test` leaves out, because they need more than Rust
//! or take long.

use std::process::ExitCode;

use crate::cargo::{Build, build_programs_unoptimised, succeeds, target};
use crate::releases::{PREVIOUS, UPGRADE_TEST};
use crate::split::{find, second_parts};
use crate::suite::{Run, Suite, build_tests};
use crate::test::{product_simulation, simulation};

const HELP: &str = "\
Runs the tests that `cargo xtask test` leaves out. A test that lacks its server is listed as skipped.

Usage: cargo xtask extended [--only PART]

  external   PostgreSQL, etcd, Kubernetes and other servers, DNS SRV, the browser and Python
  shipped    End-to-end tests against a `quorated` without the simulator's features
  upgrade    An upgrade under load from the previous release, of a cluster and of a service on PostgreSQL
  rest       The other random seeds, the slowest tests, and the examples in the documentation";

/// Builds what a part needs, and returns its checks; `None` if a build fails.
type Part = fn() -> Option<Vec<Run>>;

const PARTS: &[(&str, Part)] =
    &[("external", external), ("shipped", shipped), ("upgrade", upgrade), ("rest", rest)];

pub(crate) fn run(options: &[String]) -> ExitCode {
    let only = match crate::only(options, HELP) {
        Ok(only) => only,
        Err(code) => return code,
    };
    let mut suite = Suite::begin();
    let mut waiting = Vec::new();
    let mut busy = Vec::new();
    for (name, part) in PARTS.iter().filter(|(name, _)| name.contains(only)) {
        let Some(checks) = part() else { return ExitCode::FAILURE };
        if *name == "rest" {
            // The timers of other projects' servers can't be made generous, so those get the CPU first.
            busy.extend(checks.into_iter().map(Run::at_low_priority));
        } else {
            waiting.extend(checks);
        }
    }
    suite.report_build();

    // The end-to-end tests begin first, so that they do not run alone at the end.
    waiting.sort_by_key(|check| !check.is_of("tests"));
    suite.run_all(waiting, busy);
    suite.end()
}

fn external() -> Option<Vec<Run>> {
    let select = |test: Run| match test.name.as_str() {
        "tests/it" => {
            // Each of these starts whole servers or a browser.
            Some(test.named("tests/external").threads(2).filtered(&[
                "external::",
                "--skip",
                UPGRADE_TEST,
            ]))
        }
        "tests/shop" => Some(test),
        "quorate-membership/it" | "quorate-tokio/it" => {
            let name = format!("{} with DNS SRV", test.name);
            Some(test.named(&name).filtered(&["srv"]))
        }
        _ => ADAPTERS.iter().any(|package| test.is_of(package)).then_some(test),
    };
    let mut checks: Vec<Run> = external_tests()?.into_iter().filter_map(select).collect();
    checks.push(Run::cargo("examples of the adapters", DOC_TESTS, Build::EXTERNAL.packages()));
    checks.push(Run::xtask("python", &["python", "--built"]));
    Some(checks)
}

/// The packages of which `cargo xtask test` builds nothing, or not all features.
const ADAPTERS: &[&str] =
    &["quorate-etcd", "quorate-kubernetes", "quorate-node", "quorate-postgres"];

/// The simulator's features change the code for sockets, TLS and storage, and cargo enables them for every
/// program of `cargo xtask test`. This part tests that code as it ships.
fn shipped() -> Option<Vec<Run>> {
    let folder = target().join("shipped");
    if !succeeds(&mut build_programs_unoptimised(&folder)) {
        return None;
    }
    let quorated = folder.join("release/quorated");
    let tests = end_to_end()?.named("tests/it with the shipped features").threads(4);
    let tests =
        tests.filtered(&["backup::", "client_protocol::", "members::", "processes::", "tls::"]);
    Some(vec![tests.with("QUORATED", &quorated.to_string_lossy())])
}

fn upgrade() -> Option<Vec<Run>> {
    let tests = external_tests()?;
    let upgrade = PREVIOUS.upgrade_test(&find(&tests, "tests/it"));
    let rollout = PREVIOUS.rollout_test(&find(&tests, "tests/shop"));
    Some(upgrade.into_iter().chain(rollout).collect())
}

fn rest() -> Option<Vec<Run>> {
    let build = Build::CHECKED;
    let mut checks = second_parts(&build_tests(build.cargo("build", None))?);
    checks.push(product_simulation());
    checks.push(simulation("240..1000").named("simulation, second part"));
    checks.push(Run::cargo("examples in the documentation", DOC_TESTS, build.packages()));
    Some(checks)
}

const DOC_TESTS: &[&str] = &["test", "--doc", "--no-fail-fast"];

/// The program with all end-to-end tests, including those of the feature `external`.
pub(crate) fn end_to_end() -> Option<Run> {
    Some(find(&external_tests()?, "tests/it"))
}

fn external_tests() -> Option<Vec<Run>> {
    build_tests(Build::EXTERNAL.cargo("build", None))
}
