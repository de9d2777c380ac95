//! A wrapper around rustc that compiles test programs without optimisation.
//!
//! The simulator needs optimised libraries, but cargo applies the optimisation level of a package to its tests, too.
//! Most of those take much longer to optimise than to run.

use std::env;
use std::ffi::OsString;
use std::process::{Command, ExitCode};

use crate::cargo::exit_code;

/// Set when cargo calls this program as the wrapper.
const WRAPPING: &str = "XTASK_WRAPS_RUSTC";

/// The packages whose tests instantiate a simulator or a checker, so that optimising them pays off.
const OPTIMISED: &[&str] =
    &["quorate-election", "quorate-lin", "quorate-replication", "quorate-sim-models"];

/// Makes `cargo` use the wrapper, unless it has one already. Cargo does not rebuild anything for a wrapper.
pub(crate) fn wrap(cargo: &mut Command) {
    const WRAPPER: &str = "RUSTC_WRAPPER";
    let has_wrapper =
        env::var_os(WRAPPER).is_some() || cargo.get_envs().any(|(name, _)| name == WRAPPER);
    if !has_wrapper && let Ok(own) = env::current_exe() {
        cargo.env(WRAPPER, own).env(WRAPPING, "1");
    }
}

/// Runs rustc if this process is the wrapper.
pub(crate) fn run_if_wrapper() -> Option<ExitCode> {
    env::var_os(WRAPPING)?;
    let arguments: Vec<OsString> = env::args_os().skip(1).collect();
    let (rustc, arguments) = arguments.split_first()?;
    let package = env::var("CARGO_PKG_NAME").unwrap_or_default();
    let is_plain_test =
        arguments.iter().any(|it| it == "--test") && !OPTIMISED.contains(&package.as_str());
    let level = is_plain_test.then_some("-Copt-level=0");
    Some(exit_code(Command::new(rustc).args(arguments).args(level)))
}
