//! `cargo xtask bench`: builds and runs the benchmarks with the profile `dist`.

use std::process::ExitCode;

use xtask::{root, say};

use crate::cargo::{cargo_command, succeeds, target};
use crate::{dist, python};

const HELP: &str = "\
Compares the performance of quorate with other systems.

Usage: cargo xtask bench <BENCH> [OPTIONS]

  features                       each feature through each interface, compared with etcd, Redis and SQL
  state, locks, election         real processes, compared with etcd
  spread                         real processes: 1,000 jobs, while instances come and go
  collections                    real processes: pages, counts and deletes of many keys, compared with etcd
  moves                          real processes: exports, imports and moves, compared with etcd and COPY
  failover                       real processes: how long clients wait for the next primary
  embedded                       real processes, compared with hiqlite and openraft
  large                          memory, disk and restarts with a large state, compared with etcd
  memory                         real processes: the peak memory of nodes that are full
  postgres                       the shared state in PostgreSQL, compared with plain upserts

`cargo xtask bench <BENCH> --help` shows the options of a benchmark.";

pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let good = match arguments.split_first() {
        Some((bench, flags)) if bench == "embedded" => run_package("quorate-bench-embedded", flags),
        Some((bench, _)) if bench == "features" => features(arguments),
        Some((bench, _)) if !bench.starts_with('-') => systems(arguments),
        _ => {
            say(HELP);
            true
        }
    };
    if good { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Installs the Python package and its peers, unless `arguments` name an interpreter.
fn features(arguments: &[String]) -> bool {
    let needs_none = |word: &&str| ["--python", "--help", "-h"].contains(word);
    if crate::split_options(arguments).iter().any(needs_none) {
        return systems(arguments);
    }
    let requirements = root().join("xtask/bench/python/features/requirements.txt");
    python::install_wheel("python3", &target().join("python/bench"), &requirements).is_some_and(
        |python| systems(&[arguments, &[format!("--python={}", python.display())]].concat()),
    )
}

/// Runs the benchmarks against other systems, with real processes.
fn systems(arguments: &[String]) -> bool {
    // The benchmarks expect `quorated` in their own directory.
    dist::programs().is_ok() && run_package("quorate-bench", arguments)
}

fn run_package(package: &str, arguments: &[String]) -> bool {
    // Not quiet: this build takes minutes, and would look like a benchmark that hangs.
    let call = |command: &[&str], rest: &[String]| {
        let mut cargo = cargo_command();
        cargo.args(command).args(["--profile=dist", BENCHES, "--package", package]).args(rest);
        // `.cargo/config.toml` sets this for the compiler, but Redis has the same allocator.
        cargo.env("MALLOC_CONF", "");
        succeeds(cargo.env("CARGO_TARGET_DIR", target()))
    };
    call(&["build"], &[]) && call(&["run", "--quiet"], &[&["--".to_owned()], arguments].concat())
}

/// Checks the format of the benchmarks, lints them and runs their tests.
pub(crate) fn check() -> bool {
    let call = |subcommand: &str, options: &[&str]| {
        let mut cargo = cargo_command();
        cargo.args([subcommand, BENCHES]).args(options);
        succeeds(cargo.env("CARGO_TARGET_DIR", target()))
    };
    call("fmt", &["--all", "--", "--check"])
        && call("clippy", &["--workspace", "--all-targets", "--", "-D", "warnings"])
        // That package has no tests, and its dependencies take minutes to build.
        && call("test", &["--workspace", "--exclude=quorate-bench-embedded"])
}

/// The benchmarks are a workspace of their own. They share the build directory, because they run `quorated`.
const BENCHES: &str = "--manifest-path=xtask/bench/Cargo.toml";
