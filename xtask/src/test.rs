//! `cargo xtask test`: all checks that a change must pass. Needs only a Rust toolchain.

use std::process::ExitCode;
use std::time::Instant;

use crate::USAGE;
use crate::cargo::{Build, PROJECT, cargo_program, is_library, root, say, target};
use crate::suite::{self, Finished, Run};

const HELP: &str = "\
Runs all checks that a change must pass: format, lints, rules, tests and simulation.

Usage: cargo xtask test [--only TEXT]

  --only TEXT   Run only checks whose names contain TEXT: `lints`, `simulation`, `quorate-election`.
                With the whole name of a check or of a folder in `crates`, nothing else is built.
                A crate is tested with all its features, and with the examples in its documentation

The output of each check is in target/test-logs. The output of failed checks is printed, too.";

/// The tests of these packages mostly wait for real sockets, timers and processes.
const REAL_TIME: &[&str] = &[
    "tests",
    "quorate",
    "quorate-client",
    "quorate-etcd",
    "quorate-kubernetes",
    "quorate-postgres",
    "quorate-tokio",
];

/// These begin first, so that none of them runs alone at the end.
const LONGEST: &[&str] = &["tests/it", "quorate-sim/it", "quorate-sim-cluster/it"];

/// A fixed number of seeds checks the same on every machine.
const SEEDS: &str = "0..1000";

pub(crate) fn run(options: &[String]) -> ExitCode {
    let only = match options {
        [] => "",
        [option, text] if option == "--only" => text,
        _ => {
            say(HELP);
            let asked = options.iter().any(|option| option == "--help" || option == "-h");
            return if asked { ExitCode::SUCCESS } else { ExitCode::from(USAGE) };
        }
    };
    let begun = now();
    suite::forget_skipped();
    let mut others = vec![
        format(),
        rules(),
        simulation(SEEDS),
        demo(),
        lints(),
        examples(),
        programs(),
        python(),
    ];
    let is_check = others.iter().any(|check| check.name == only);
    others.retain(|check| check.name.contains(only));
    let is_crate = !only.is_empty() && root().join("crates").join(only).is_dir();
    let package = format!("--package={only}");
    if is_crate && is_library(&root().join("crates").join(only)) {
        others.push(cargo(
            &format!("{only}/doc"),
            &["test", "--doc", "--all-features"],
            &[&package],
        ));
    }
    let (mut finished, mut tests) = (Vec::new(), Vec::new());
    // Unit tests take a moment each, so they run while the rest is still being built.
    let built = |test: Run| match test.name.contains(only) {
        true if test.is_unit_test() => finished.push(test.run()),
        true => tests.push(test),
        false => {}
    };
    let is_built = match is_check {
        true => others.iter().all(|check| {
            check.program() == cargo_program() || Build::CHECKED.build(&["--lib", "--bins"])
        }),
        false => suite::build(is_crate.then_some(&package), built),
    };
    if !is_built {
        return ExitCode::FAILURE;
    }
    say(&format!("built in {} s; logs are in {}", (now() - begun).as_secs(), logs().display()));
    others.extend(tests);
    others.sort_by_key(|check| !LONGEST.contains(&check.name.as_str()));
    let (waiting, busy) = others.into_iter().partition(needs_real_time);
    finished.extend(suite::run(waiting, busy));
    print_summary(begun, &finished)
}

/// Whether `test` waits for real sockets, timers or processes.
pub(crate) fn needs_real_time(test: &Run) -> bool {
    REAL_TIME.iter().any(|package| test.is_of(package))
        || ["demo", "python"].contains(&test.name.as_str())
}

/// Prints a summary and returns the exit code.
pub(crate) fn print_summary(begun: Instant, finished: &[Finished]) -> ExitCode {
    let skipped = suite::skipped();
    skipped.iter().for_each(|line| say(line));
    let failed: Vec<&str> =
        finished.iter().filter(|part| !part.good).map(|part| part.name.as_str()).collect();
    let tests: usize = finished.iter().map(|part| part.passed).sum();
    if finished.is_empty() && skipped.is_empty() {
        say("no check ran: no name contains the text of `--only`");
    }
    say(&format!("{} checks in {} s", finished.len(), (now() - begun).as_secs()));
    if !failed.is_empty() {
        say(&format!("failed: {}", failed.join(", ")));
    }
    say(&format!("{tests} passed, {} failed, {} skipped", failed.len(), skipped.len()));
    if failed.is_empty() && !finished.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// A call of cargo for `packages`.
pub(crate) fn cargo(name: &str, arguments: &[&str], packages: &[&str]) -> Run {
    let (command, rest) = arguments.split_at(1);
    let arguments = [command, packages, rest].concat();
    Run::new(name, cargo_program().into(), &arguments, root())
}

pub(crate) fn format() -> Run {
    cargo("format", &["fmt", "--all", "--", "--check"], &[])
}

pub(crate) fn lints() -> Run {
    cargo("lints", &["clippy", "--all-targets", "--", "-D", "warnings"], PROJECT)
}

fn examples() -> Run {
    cargo("examples in the documentation", &["test", "--doc", "--no-fail-fast"], PROJECT)
}

pub(crate) fn rules() -> Run {
    tools("rules", &["tidy"])
}

fn programs() -> Run {
    let own = std::env::current_exe().unwrap_or_default();
    Run::new("example programs", own, &["outside", "--programs"], root())
}

fn python() -> Run {
    Run::new("python", std::env::current_exe().unwrap_or_default(), &["python", "--built"], root())
}

pub(crate) fn simulation(seeds: &str) -> Run {
    tools("simulation", &["sim", "--seeds", seeds])
}

fn demo() -> Run {
    Run::new("demo", Build::CHECKED.program("xtask-demo"), &[], root())
}

fn tools(name: &str, arguments: &[&str]) -> Run {
    Run::new(name, Build::CHECKED.program("xtask-tools"), arguments, root())
}

pub(crate) fn logs() -> std::path::PathBuf {
    target().join("test-logs")
}

#[expect(clippy::disallowed_methods, reason = "it times programs")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
