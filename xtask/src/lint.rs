//! `cargo xtask lint`: the checks that run no test.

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

pub(crate) fn format() -> bool {
    cargo(&["fmt", "--all", "--", "--check"])
}

pub(crate) fn tidy() -> bool {
    succeeds(&mut rules("tidy"))
}

pub(crate) fn clippy() -> bool {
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
    python_tool("ruff", &["check", "--no-cache", "."])
}

fn mypy() -> bool {
    let cache = format!("--cache-dir={}", target().join("python/mypy").display());
    let package = "crates/quorate-python/python/quorate";
    python_tool("mypy", &["--strict", &cache, package, "examples/python", "xtask/bench/python"])
}

fn python_tool(name: &str, arguments: &[&str]) -> bool {
    if !is_installed(name) {
        skip(name, &format!("it is not installed: `pip install {name}`"));
        return true;
    }
    succeeds(command(name).args(arguments).current_dir(root()))
}
