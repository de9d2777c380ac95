//! The list of checks that were skipped because this machine lacks something that they need.
//!
//! Tests append to the file that `QUORATE_SKIPPED` names. `.ci/run` sets that variable, and fails if anything was skipped.

use std::fs::{self, File};
use std::io::Write as _;

use xtask::say;

use crate::cargo::skipped_list;

/// The skips with which a task still passes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Allowed<'a> {
    All,
    /// Those of the checks with these names.
    Only(&'a [&'a str]),
}

impl Allowed<'_> {
    /// The name of the check in this `line` of the list, unless it may be skipped.
    pub(crate) fn objects_to(self, line: &str) -> Option<&str> {
        let Self::Only(names) = self else { return None };
        let line = line.strip_prefix("SKIPPED ").unwrap_or(line);
        let name = line.split_once(": ").map_or(line, |(name, _)| name);
        (!names.contains(&name)).then_some(name)
    }
}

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

/// The whole list, including the skips of earlier calls.
pub(crate) fn all() -> Vec<String> {
    // The file is missing until the first skip.
    fs::read_to_string(skipped_list()).unwrap_or_default().lines().map(str::to_owned).collect()
}
