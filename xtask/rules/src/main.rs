//! The architecture rules. `cargo xtask tidy` calls this program.

mod tidy;

use std::process::ExitCode;

fn main() -> ExitCode {
    tidy::run()
}
