//! The tasks `test`, `check` and `campaign`, which only call other commands.

use std::process::ExitCode;

use xtask::root;

use crate::cargo::{cargo_command, exit_code};
use crate::{dispatch, lint};

/// Runs `cargo test`. `--only` names a crate, or else filters the tests by name.
pub(crate) fn test(options: &[String]) -> ExitCode {
    let mut cargo = cargo_command();
    cargo.arg("test");
    match options {
        [option, text] if option == "--only" => {
            if root().join("crates").join(text).is_dir() {
                cargo.arg("--package");
            }
            cargo.arg(text)
        }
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

/// Runs the release check and `fuzz`, or the command that has the named part.
pub(crate) fn campaign(options: &[String]) -> ExitCode {
    let only = |task, part: &str| dispatch(task, &["--only".to_owned(), part.to_owned()]);
    match options.first().map(String::as_str) {
        None if dispatch("release-check", &[]) != ExitCode::SUCCESS => ExitCode::FAILURE,
        None | Some("seeds" | "product") => dispatch("fuzz", &[]),
        Some("api") => only("extended", "api"),
        Some(option) if option.starts_with('-') => dispatch("release-check", options),
        Some(part) => only("release-check", part),
    }
}
