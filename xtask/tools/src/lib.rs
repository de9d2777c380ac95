//! `cargo xtask sim` and `lin`, as the programs `xtask-tools` and `xtask-product` share them.

mod lin;
pub mod sim;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use xtask::USAGE;

/// Automation of the project.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", version)]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Tests the node in simulated clusters with faults.
    Sim(Box<sim::Sim>),
    /// Checks whether a recorded history (NDJSON) is linearizable.
    Lin(lin::Lin),
}

/// Runs the task that the command line names. `run_product` carries out `sim --scenario product`.
pub fn run(run_product: fn(&sim::Sim) -> ExitCode) -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(said) => return leave(&said),
    };
    match cli.task {
        Task::Sim(sim) => sim.run(run_product),
        Task::Lin(lin) => lin.run(),
    }
}

/// Prints help, the version, or an error of the command line.
fn leave(said: &clap::Error) -> ExitCode {
    // If the output is closed, the exit code still reports the result.
    let _ = said.print();
    if said.use_stderr() { ExitCode::from(USAGE) } else { ExitCode::SUCCESS }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_command_line_has_its_own_exit_code() {
        let code = |line: &[&str]| {
            let said = Cli::try_parse_from([&["cargo xtask"], line].concat()).unwrap_err();
            if said.use_stderr() { USAGE } else { 0 }
        };
        // The exit code of clap (2) would mean an undecided history of `lin`.
        for wrong in [
            &["lin", "--nonsense"] as &[&str],
            &["lin", "--budget", "nan", "FILE"],
            &["sim", "--seeds", "5..3"],
            &["sim", "--budget", "0"],
            &["sim", "--jobs", "0"],
            &["nonsense"],
            &[],
        ] {
            assert_eq!(code(wrong), 64, "{wrong:?}");
        }
        for right in [&["--help"] as &[&str], &["lin", "-h"], &["sim", "replay", "--help"], &["-V"]]
        {
            assert_eq!(code(right), 0, "{right:?}");
        }
    }
}
