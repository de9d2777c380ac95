//! Reports skipped tests.

use std::env;
use std::fs::File;
use std::io::{self, Write as _};

/// Reports that `test` was skipped, and why. `cargo xtask` lists these reports, and CI fails on them.
///
/// # Panics
///
/// If the list cannot be written, because the skip would then count as a pass.
pub fn skip(test: &str, why: &str) {
    let line = format!("SKIPPED {test}: {why}\n");
    // Written directly, because the test runner hides the `eprintln!` output of successful tests.
    let _ = io::stderr().write_all(line.as_bytes());
    if let Some(path) = env::var_os(SKIPPED) {
        let list = File::options().create(true).append(true).open(path);
        list.and_then(|mut list| list.write_all(line.as_bytes())).expect("the list is writable");
    }
}

/// The environment variable with the path of the file that lists skipped tests, one per line.
const SKIPPED: &str = "QUORATE_SKIPPED";
