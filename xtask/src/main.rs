//! Automation of the project: `cargo xtask --help`.

mod bench;
mod campaign;
mod cargo;
mod check;
mod demo;
mod extended;
mod lint;
mod outside;
mod platforms;
mod python;
mod releases;
mod rustc;
mod split;
mod suite;
mod test;

use std::process::ExitCode;

use cargo::{Build, say};

const HELP: &str = "\
Automation of the project.

Usage: cargo xtask <TASK> [OPTIONS]

  demo       Starts a real cluster of three nodes and kills its leader under load
  check      Runs format, lints and the fast tests of what changed
  test       Tests the core, in the simulator and with real processes; needs only Rust
  lint       Runs the formatter and the linters, and compiles the example programs
  extended   Tests with other servers, Python, a browser, an earlier release and more seeds
  campaign   Runs longer checks; CONTRIBUTING.md says when they are needed
  python     Tests the Python package
  sim        Tests the node in simulated clusters with faults
  lin        Checks whether a recorded history (NDJSON) is linearizable
  outside    Checks packages, documentation and examples outside of this workspace
  tidy       Checks the architecture rules
  bench      Compares the performance with other systems

`cargo xtask <TASK> --help` shows the options of a task.";

/// The exit code for an invalid command line or input file: `EX_USAGE` of `sysexits.h`.
const USAGE: u8 = 64;

fn main() -> ExitCode {
    if let Some(code) = rustc::run_if_wrapper() {
        return code;
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((task, options)) = arguments.split_first() else {
        say(HELP);
        return ExitCode::from(USAGE);
    };
    match task.as_str() {
        "demo" => demo::run(options),
        "check" => check::run(options),
        "test" => test::run(options),
        "lint" => lint::run(options),
        "extended" => extended::run(options),
        "campaign" => campaign::run(options),
        "python" => python::run(options),
        "sim" | "lin" | "tidy" => Build::CHECKED.run("xtask-tools", &arguments),
        "outside" if options == ["--programs"] => ExitCode::from(u8::from(!outside::programs())),
        "outside" if outside::run() => ExitCode::SUCCESS,
        "outside" => ExitCode::FAILURE,
        "bench" => bench::run(options),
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

/// The text of the option `--only`, which is empty if there are no options.
///
/// # Errors
///
/// For other options, prints `help` and returns the exit code.
fn only<'a>(options: &'a [String], help: &str) -> Result<&'a str, ExitCode> {
    match options {
        [] => Ok(""),
        [option, text] if option == "--only" => Ok(text),
        _ => Err(print_help(options, help)),
    }
}

/// Prints `help`, and returns success only if `options` asked for it.
fn print_help(options: &[String], help: &str) -> ExitCode {
    say(help);
    let is_asked = options.iter().any(|option| option == "--help" || option == "-h");
    if is_asked { ExitCode::SUCCESS } else { ExitCode::from(USAGE) }
}
