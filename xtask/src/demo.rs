//! `cargo xtask demo`: builds and starts the demo.

use std::env::consts::EXE_EXTENSION;
use std::process::{Command, ExitCode};
use std::time::Duration;

use xtask::{now, say};

use crate::cargo::{cargo, exit_code, target};

/// The demo runs on this machine only, and TLS is a fifth of its build.
const WITHOUT_TLS: &str = r#"--config=build.rustflags=["--cfg", "quorate_without_tls"]"#;

pub(crate) fn run(options: &[String]) -> ExitCode {
    let program = target().join("demo").join("xtask-demo").with_extension(EXE_EXTENSION);
    if !program.is_file() {
        say("Building the demo: one or two minutes the first time.");
    }
    let begun = now();
    let mut build = vec!["build", "--profile=demo", WITHOUT_TLS, "--package=xtask-demo"];
    if !options.iter().any(|option| option == "--keep") {
        build.push("--no-default-features"); // the dashboard
    }
    if !cargo(&build) {
        return ExitCode::FAILURE;
    }
    let took = now() - begun;
    if took > Duration::from_secs(5) {
        say(&format!("Built in {} s.", took.as_secs()));
    }
    exit_code(Command::new(program).args(options))
}
