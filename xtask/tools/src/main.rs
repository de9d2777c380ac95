//! `cargo xtask sim` and `lin`, without the simulation of the whole product.

use std::process::ExitCode;

use xtask::{USAGE, say};

fn main() -> ExitCode {
    xtask_tools::run(|_| {
        say("this program lacks the product: run `cargo xtask sim --scenario product`");
        ExitCode::from(USAGE)
    })
}
