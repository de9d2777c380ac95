//! The build for the tests that need other projects' servers, large dependencies or Python.

use std::process::Command;

use crate::cargo::cargo_command;

/// Every call selects the same packages. Otherwise cargo would choose other features, and build everything again.
const PACKAGES: &[&str] = &[
    "--package=quorate-etcd",
    "--package=quorate-kubernetes",
    "--package=quorate-membership",
    "--package=quorate-node",
    "--package=quorate-postgres",
    "--package=quorate-python",
    "--package=quorate-sim-engine",
    "--package=quorate-tests",
    "--package=quorate-tokio",
    "--package=xtask-demo",
    "--features=quorate-membership/srv,quorate-node/srv,quorate-node/stores,quorate-tests/external",
];

pub(crate) fn cargo(arguments: &[&str]) -> Command {
    let mut cargo = cargo_command();
    cargo.args(arguments).args(PACKAGES);
    cargo
}

/// Runs the tests that `profile` selects in `.config/nextest.toml`.
pub(crate) fn nextest(profile: &str) -> Command {
    cargo(&["nextest", "run", "--profile", profile])
}
