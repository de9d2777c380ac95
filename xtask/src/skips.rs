//! The list of checks that were skipped because this machine lacks something that they need.
//!
//! Tests append to the file that `QUORATE_SKIPPED` names. `.ci/run` sets that variable, and fails if anything was skipped.

use std::fs::{self, File};
use std::io::Write as _;

use xtask::say;

use crate::cargo::skipped_list;

/// Reports that `what` was skipped, in the output and in the list.
///
/// # Panics
///
/// If the list cannot be written, because the skip would then count as a pass.
pub(crate) fn skip(what: &str, why: &str) {
    let line = format!("SKIPPED {what}: {why}");
    say(&line);
    let list = File::options().create(true).append(true).open(skipped_list());
    list.and_then(|mut list| writeln!(list, "{line}")).expect("the list of skips is writable");
}

/// Repeats the skips of one task at its end, because nextest hides the output of a test that passes.
pub(crate) struct Report {
    earlier_lines: usize,
}

impl Report {
    pub(crate) fn begin() -> Self {
        Self { earlier_lines: read().lines().count() }
    }

    pub(crate) fn print(self) {
        for line in read().lines().skip(self.earlier_lines) {
            say(line);
        }
    }
}

fn read() -> String {
    // The file is missing until the first skip.
    fs::read_to_string(skipped_list()).unwrap_or_default()
}
