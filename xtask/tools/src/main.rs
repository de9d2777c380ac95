//! `cargo xtask sim` and `lin`.

use std::process::ExitCode;

fn main() -> ExitCode {
    xtask_tools::run()
}
