//! `cargo xtask sim` and `lin`, which `xtask-tools` carries out, or `xtask-product` for `--scenario product`.

use std::process::ExitCode;

use xtask::say;

use crate::cargo::exit_code;
use crate::searches::Tools;

/// The help of `xtask-tools`, which takes minutes to build. A test of that program keeps these copies current.
const SIM: &str = include_str!("help/sim.txt");
const LIN: &str = include_str!("help/lin.txt");
const SIM_COMMANDS: [(&str, &str); 3] = [
    ("replay", include_str!("help/sim-replay.txt")),
    ("minimise", include_str!("help/sim-minimise.txt")),
    ("exhaust", include_str!("help/sim-exhaust.txt")),
];

pub(crate) fn run(task: &str, options: &[String]) -> ExitCode {
    let is_help_command = task == "sim" && options.first().is_some_and(|first| first == "help");
    if is_help_command || crate::asks_for_help(options) {
        say(help(task, options).trim_end());
        return ExitCode::SUCCESS;
    }
    let needs_product =
        crate::split_options(options).windows(2).any(|pair| pair == ["--scenario", "product"]);
    let tools = if needs_product { Tools::checked() } else { Tools::without_product() };
    match tools {
        Some(tools) => exit_code(tools.command().arg(task).args(options)),
        None => ExitCode::FAILURE,
    }
}

fn help(task: &str, options: &[String]) -> &'static str {
    if task == "lin" {
        return LIN;
    }
    let command = SIM_COMMANDS.iter().find(|(name, _)| options.iter().any(|word| word == name));
    command.map_or(SIM, |(_, help)| help)
}
