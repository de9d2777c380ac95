//! `cargo xtask lint`: the checks that run no test.

use std::process::Command;

use xtask::root;

use crate::cargo::{cargo, command, is_installed, rules, succeeds, target};
use crate::parts::Part;
use crate::skips::skip;

pub(crate) const PARTS: &[Part] = &[
    Part { name: "format", about: "Checks the format of the Rust code", run: format },
    Part { name: "tidy", about: "Checks the architecture rules", run: tidy },
    Part { name: "ruff", about: "Lints the Python code", run: ruff },
    Part { name: "mypy", about: "Checks the types of the Python code", run: mypy },
    Part { name: "clippy", about: "Lints the Rust code", run: clippy },
    Part { name: "features", about: "Checks the code that features replace", run: features },
];

fn format() -> bool {
    cargo(&["fmt", "--all", "--", "--check"])
}

fn tidy() -> bool {
    succeeds(&mut rules())
}

fn clippy() -> bool {
    clippy_of(&["--workspace", "--all-features"])
}

/// A feature such as `srv` replaces other code, so one run of clippy cannot see everything.
fn features() -> bool {
    clippy_of(&["-p=quorate-membership", "-p=quorate-tokio"])
}

fn clippy_of(packages: &[&str]) -> bool {
    let clippy = ["clippy", "--all-targets", "--keep-going"];
    cargo(&[&clippy, packages, &["--", "-D", "warnings"]].concat())
}

fn ruff() -> bool {
    skip_without("ruff")
        || succeeds(command("ruff").args(["check", "--no-cache", "."]).current_dir(root()))
}

fn mypy() -> bool {
    skip_without("mypy") || succeeds(mypy_command().args(["examples/python", "xtask/bench/python"]))
}

/// A call of mypy for the Python package. Its cache serves only calls with the same options.
pub(crate) fn mypy_command() -> Command {
    let cache = format!("--cache-dir={}", target().join("python/mypy").display());
    let mut mypy = command("mypy");
    mypy.args(["--strict", &cache, "crates/quorate-python/python/quorate"]).current_dir(root());
    mypy
}

/// Reports a skip and returns `true` if the Python `tool` is not installed.
fn skip_without(tool: &str) -> bool {
    let is_missing = !is_installed(tool);
    if is_missing {
        skip(tool, &format!("it is not installed: `pip install {tool}`"));
    }
    is_missing
}
