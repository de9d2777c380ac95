//! `cargo xtask lint`: the checks that run no test, and whose result depends on the version of a tool.

use std::process::ExitCode;

use crate::cargo::{is_installed, root, target};
use crate::suite::{Run, Suite, skip};

const HELP: &str = "\
Checks the format, runs clippy, ruff and mypy, and compiles the example programs as their readers would.

Usage: cargo xtask lint [--only TEXT]

  --only TEXT   Run only checks whose names contain TEXT, such as `clippy`";

const CLIPPY: &[&str] = &["clippy", "--all-targets", "--keep-going", "--", "-D", "warnings"];

pub(crate) fn run(options: &[String]) -> ExitCode {
    let only = match crate::only(options, HELP) {
        Ok(only) => only,
        Err(code) => return code,
    };
    let mut suite = Suite::begin();
    let example_programs = Run::xtask("example programs", &["outside", "--programs"]);
    let bare =
        Run::cargo("no default features", &["check"], &["-p=quorate", "--no-default-features"]);
    for check in [format(), ruff(), mypy(), clippy(), clippy_with_srv(), bare, example_programs] {
        if !check.name.contains(only) {
            continue;
        }
        let is_python_tool = ["ruff", "mypy"].contains(&check.name.as_str());
        if is_python_tool && !is_installed(&check.name) {
            skip(&check.name, &format!("it is not installed: `pip install {}`", check.name));
        } else {
            suite.run(check);
        }
    }
    suite.end()
}

pub(crate) fn format() -> Run {
    Run::cargo("format", &["fmt", "--all", "--", "--check"], &[])
}

pub(crate) fn clippy() -> Run {
    let features = "--features=quorate-node/stores,quorate-sim/axum,quorate-tests/external";
    Run::cargo("clippy", CLIPPY, &["--workspace", features])
}

/// The feature replaces other code, so one run of clippy cannot see both.
fn clippy_with_srv() -> Run {
    let packages = ["-p=quorate-membership", "-p=quorate-tokio", "--features=srv"];
    Run::cargo("clippy with DNS SRV", CLIPPY, &packages)
}

fn ruff() -> Run {
    Run::new("ruff", "ruff".into(), &["check", "--no-cache", "."], root())
}

fn mypy() -> Run {
    let cache = format!("--cache-dir={}", target().join("python/mypy").display());
    let package = "crates/quorate-python/python/quorate";
    let arguments = ["--strict", &cache, package, "examples/python", "xtask/bench/python"];
    Run::new("mypy", "mypy".into(), &arguments, root())
}
