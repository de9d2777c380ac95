//! The tasks `test`, `check` and `campaign`, which only call other commands.

use std::process::ExitCode;

use crate::cargo::{cargo_command, exit_code, succeeds};
use crate::parts::all_pass;
use crate::searches::Tools;
use crate::{dispatch, lint};

/// Runs `cargo test`. `--only` names a package.
pub(crate) fn test(options: &[String]) -> ExitCode {
    let mut cargo = cargo_command();
    cargo.arg("test");
    match options {
        [option, name] if option == "--only" => cargo.args(["--package", name]),
        _ => cargo.args(options),
    };
    exit_code(&mut cargo)
}

/// Runs the lints of the Rust code, and then [`test`].
pub(crate) fn check(options: &[String]) -> ExitCode {
    if crate::asks_for_help(options) || (lint::format() && lint::tidy() && lint::clippy()) {
        test(options)
    } else {
        ExitCode::FAILURE
    }
}

/// Runs the release check, the search for the seeded bugs and `fuzz`, or the command that has the named part.
pub(crate) fn campaign(options: &[String]) -> ExitCode {
    let only = |task, part: &str| dispatch(task, &["--only".to_owned(), part.to_owned()]);
    let words: Vec<&str> = options.iter().map(String::as_str).collect();
    match words[..] {
        [] if dispatch("release-check", &[]) != ExitCode::SUCCESS => ExitCode::FAILURE,
        [] | ["bugs" | "product"] if !find_seeded_bugs() => ExitCode::FAILURE,
        ["bugs"] => ExitCode::SUCCESS,
        [] | ["seeds" | "product"] => dispatch("fuzz", &[]),
        ["api"] => only("extended", "api"),
        [part] if !part.starts_with('-') => only("release-check", part),
        _ => dispatch("release-check", options),
    }
}

/// Whether random runs find each seeded bug. A bug of the cluster must show without debug assertions.
fn find_seeded_bugs() -> bool {
    let find = |tools: Option<Tools>, option| {
        tools.is_some_and(|tools| succeeds(tools.command().args(["sim", "--mutants", option])))
    };
    all_pass([
        find(Tools::unchecked(), "--budget=10m"),
        find(Tools::checked(), "--scenario=product"),
    ])
}
