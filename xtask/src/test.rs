//! `cargo xtask test`: all checks that a change must pass. Needs only a Rust toolchain.

use std::process::ExitCode;
use std::time::Instant;

use crate::USAGE;
use crate::cargo::{Build, PROJECT, cargo_program, root, say, target};
use crate::suite::{self, Finished, Run};

const HELP: &str = "\
Runs all checks that a change must pass: format, lints, rules, tests and simulation.

Usage: cargo xtask test [--only TEXT]

  --only TEXT   Run only checks whose names contain TEXT: `lints`, `simulation`, `quorate-election`.
                With the whole name of a check or of a folder in `crates`, nothing else is built.
                A crate is tested with all its features, and with the examples in its documentation

The output of each check is in target/test-logs. The output of failed checks is printed, too.";

/// The tests of these packages wait for real sockets and processes. They run one after the other,
/// in parallel with all other tests, which use the processors.
const REAL_TIME: &[&str] =
    &["tests", "quorate", "quorate-client", "quorate-etcd", "quorate-postgres", "quorate-tokio"];

/// A fixed number of seeds checks the same on every machine. It takes about a minute on two idle
/// cores.
const SEEDS: &str = "0..2000";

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
    let form = cargo("form", &["fmt", "--all", "--", "--check"], &[]);
    let others = [form, lints(), rules(), examples(), outside(), simulation(), demo()];
    let Some(tests) = build_for(only, &others) else { return ExitCode::FAILURE };
    say(&format!("built in {} s; logs are in {}", (now() - begun).as_secs(), logs().display()));
    let is_wanted = |run: &Run| run.name.contains(only);
    let (waiting, busy): (Vec<Run>, Vec<Run>) = tests
        .into_iter()
        .filter(is_wanted)
        .partition(|test| REAL_TIME.iter().any(|package| test.is_of(package)));
    let busy = others.into_iter().filter(is_wanted).chain(busy).collect();
    print_summary(begun, &suite::run(vec![waiting, busy], &logs()))
}

/// Builds the crates for the checks with `only` in their names, and returns the tests of these crates.
fn build_for(only: &str, others: &[Run]) -> Option<Vec<Run>> {
    let build = &Build::CHECKED;
    if let Some(check) = others.iter().find(|check| check.name == only) {
        let is_built = !check.runs("xtask-tools") || build.build(&["--bin", "xtask-tools"]);
        return is_built.then(Vec::new);
    }
    let is_crate = !only.is_empty() && root().join("crates").join(only).is_dir();
    let package = format!("--package={only}");
    let mut tests = suite::build(build, is_crate.then_some(&package))?;
    if is_crate && root().join("crates").join(only).join("src/lib.rs").exists() {
        tests.push(cargo(
            &format!("{only}/doc"),
            &["test", "--doc", "--all-features"],
            &[&package],
        ));
    }
    Some(tests)
}

/// Prints a summary and returns the exit code.
pub(crate) fn print_summary(begun: Instant, finished: &[Finished]) -> ExitCode {
    let skipped = suite::skipped(&logs());
    skipped.iter().for_each(|line| say(line));
    let failed: Vec<&str> =
        finished.iter().filter(|part| !part.good).map(|part| part.name.as_str()).collect();
    let tests: usize = finished.iter().map(|part| part.passed).sum();
    if finished.is_empty() {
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

fn lints() -> Run {
    cargo("lints", &["clippy", "--all-targets", "--", "-D", "warnings"], PROJECT)
}

fn examples() -> Run {
    cargo("examples in the documentation", &["test", "--doc"], PROJECT)
}

fn rules() -> Run {
    tools("rules", &["tidy"])
}

fn outside() -> Run {
    let own = std::env::current_exe().unwrap_or_default();
    Run::new("outside", own, &["outside"], root())
}

fn simulation() -> Run {
    tools("simulation", &["sim", "--seeds", SEEDS])
}

fn demo() -> Run {
    // As users call it, because its build has a profile and a condition of its own.
    let own = std::env::current_exe().unwrap_or_default();
    Run::new("demo", own, &["demo"], root())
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
