//! `cargo xtask bench`: builds and runs the benchmarks with the release profile.

use std::process::ExitCode;

use crate::cargo::{cargo, cargo_command, say, succeeds, target};

const HELP: &str = "\
Compares the performance of quorate with other systems.

Usage: cargo xtask bench <BENCH> [OPTIONS]

  state, locks, election, replication
                                 real processes, compared with etcd, Redis and PostgreSQL
  failover                       real processes: how long clients wait for the next primary
  embedded                       real processes, compared with hiqlite and openraft
  sizes                          one node with many callers that wait for a lock or watch keys
  typed                          collections, compared with the raw calls
  postgres                       the shared state in PostgreSQL, compared with plain upserts
  merged                         memory, disk and idle traffic of two equal masters
  membership                     simulated gossip with thousands of nodes, compared with foca
  sim                            the simulator, compared with turmoil and madsim

`cargo xtask bench <BENCH> --help` shows the options of a benchmark.";

pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let good = match arguments.split_first() {
        Some((bench, flags)) if bench == "sim" => simulators(flags),
        Some((bench, flags)) if bench == "membership" || bench == "embedded" => {
            run_package(&format!("quorate-bench-{bench}"), flags)
        }
        Some((bench, _)) if !bench.starts_with('-') => systems(arguments),
        _ => {
            say(HELP);
            true
        }
    };
    if good { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs the benchmarks against other systems, with real processes.
fn systems(arguments: &[String]) -> bool {
    // The benchmarks expect `quorated` in their own directory.
    cargo(&["build", "--release", "--package=quorate-node"])
        && run_package("quorate-bench", arguments)
}

/// Runs the benchmark against other simulators. madsim needs a separate build.
fn simulators(flags: &[String]) -> bool {
    if flags.iter().any(|flag| flag == "--help" || flag == "-h") {
        return run_package("quorate-bench-sim", flags);
    }
    let mut flags = flags.to_vec();
    if madsim(&["build", "--quiet", "--release", "--package=quorate-bench-sim", BENCHES]) {
        let program = target().join("madsim/release/quorate-bench-sim");
        flags.extend(["--madsim".to_owned(), program.to_string_lossy().into_owned()]);
    } else {
        say("\n*** madsim cannot be built; the error is above. The benchmark runs without it. ***");
    }
    run_package("quorate-bench-sim", &flags)
}

fn run_package(package: &str, arguments: &[String]) -> bool {
    // Not quiet: this build takes minutes, and would look like a benchmark that hangs.
    let call = |command: &[&str], rest: &[String]| {
        let mut cargo = cargo_command();
        cargo.args(command).args(["--release", BENCHES, "--package", package]).args(rest);
        succeeds(cargo.env("CARGO_TARGET_DIR", target()))
    };
    call(&["build"], &[]) && call(&["run", "--quiet"], &[&["--".to_owned()], arguments].concat())
}

/// The benchmarks are a workspace of their own. They share the build directory, because they run `quorated`.
pub(crate) const BENCHES: &str = "--manifest-path=benches/Cargo.toml";

/// This flag switches madsim to simulation, which replaces the clock of all crates.
pub(crate) const MADSIM: (&str, &str) = ("RUSTFLAGS", "--cfg madsim");

/// Calls cargo for the build with madsim.
fn madsim(arguments: &[&str]) -> bool {
    let mut cargo = cargo_command();
    cargo.args(arguments).env(MADSIM.0, MADSIM.1);
    succeeds(cargo.env("CARGO_TARGET_DIR", target().join("madsim")))
}
