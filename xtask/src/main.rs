//! Automation of the project: `cargo xtask --help`.

mod bench;
mod campaign;
mod cargo;
mod demo;
mod dist;
mod example_programs;
mod extended;
mod external;
mod fuzz;
mod lint;
mod outside;
mod parts;
mod platforms;
mod publish;
mod python;
mod release_check;
mod released_programs;
mod releases;
mod searches;
mod simulator;
mod skips;
mod workspaces;

use std::process::ExitCode;

use xtask::{USAGE, say};

use crate::cargo::{exit_code, rules};
use crate::skips::Allowed;

const HELP: &str = "\
Automation of the project. To run the tests, use `cargo test`.

Usage: cargo xtask <TASK> [OPTIONS]

  demo            Starts a real cluster of three nodes and kills its leader under load
  lint            Checks the format and the architecture rules, and runs the linters
  extended        Runs the rest of CI: other servers, Python, the previous release, and simulations
  searches        Tests the protocols and the simulators with all seeds, in an optimised build
  fuzz            Searches for bugs with new seeds, for a given time
  campaign bugs   Checks that random runs find each seeded bug
  release-check   Runs the checks that a release needs in addition to CI
  dist            Builds the programs and the Python wheel for a release, with checksums
  publish         Uploads the crates to the registry, within its rate limit
  python          Tests the Python package
  sim             Tests the node in simulated clusters with faults
  lin             Checks whether a recorded history (NDJSON) is linearizable
  outside         Checks packages, documentation and examples outside of this workspace
  tidy            Checks the architecture rules
  bench           Compares the performance with other systems

`cargo xtask <TASK> --help` shows the options of a task.";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.split_first() {
        Some((task, options)) => dispatch(task, options),
        None => print_help(&[], HELP),
    }
}

fn dispatch(task: &str, options: &[String]) -> ExitCode {
    match task {
        "demo" => demo::run(options),
        "lint" => parts::run(task, lint::PARTS, options, Allowed::All),
        "extended" => extended::run(options),
        "searches" => searches::run(options),
        "fuzz" => fuzz::run(options),
        "release-check" => release_check::run(options),
        "dist" => dist::run(options),
        "publish" => publish::run(options),
        "python" => python::run(options),
        "sim" | "lin" => simulator::run(task, options),
        "outside" if options == ["--programs"] => {
            ExitCode::from(u8::from(!example_programs::check()))
        }
        "outside" | "tidy" if !options.is_empty() => print_help(options, HELP),
        "outside" => ExitCode::from(u8::from(!outside::run())),
        "tidy" => exit_code(&mut rules()),
        "bench" => bench::run(options),
        "campaign" if options == ["bugs"] => {
            ExitCode::from(u8::from(!campaign::find_seeded_bugs()))
        }
        "campaign" => print_help(options, HELP),
        "help" | "--help" | "-h" => {
            say(HELP);
            ExitCode::SUCCESS
        }
        _ => {
            say(&format!("unknown task `{task}`\n\n{HELP}"));
            ExitCode::from(USAGE)
        }
    }
}

/// Prints `help`, and returns success only if `options` asked for it.
fn print_help(options: &[String], help: &str) -> ExitCode {
    say(help);
    if asks_for_help(options) { ExitCode::SUCCESS } else { ExitCode::from(USAGE) }
}

fn asks_for_help(options: &[String]) -> bool {
    options.iter().any(|option| option == "--help" || option == "-h")
}

/// Turns each `--name=value` into two words.
fn split_options(options: &[String]) -> Vec<&str> {
    options.iter().flat_map(|option| option.splitn(2, '=')).collect()
}
