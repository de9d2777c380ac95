//! The list of tests that were skipped because this machine lacks something that they need.

use std::env;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;

use super::logs;
use crate::cargo::say;

/// The file to which each check appends its skipped tests, one per line.
pub(super) fn file() -> PathBuf {
    logs().join("skipped")
}

pub(super) fn forget() {
    // The file is missing if the previous run skipped no test.
    let _ = fs::remove_file(file());
}

/// Reports that `what` was skipped, in the output and in the summary.
///
/// # Panics
///
/// If the list cannot be written, because the skip would then count as a pass.
pub(crate) fn skip(what: &str, why: &str) {
    let line = format!("SKIPPED {what}: {why}");
    say(&line);
    fs::create_dir_all(logs())
        .and_then(|()| File::options().create(true).append(true).open(file()))
        .and_then(|mut file| writeln!(file, "{line}"))
        .expect("the list of skipped tests is writable");
}

pub(super) fn all() -> Vec<String> {
    let text = fs::read_to_string(file()).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// The skips that count as failures.
///
/// If `EXPECTED_SKIPS` is set, as it is in CI, a skip must contain one of its comma-separated texts.
pub(super) fn unexpected(skipped: &[String]) -> Vec<&str> {
    match env::var("EXPECTED_SKIPS") {
        Ok(expected) => not_among(&expected, skipped),
        Err(_) => Vec::new(),
    }
}

fn not_among<'a>(expected: &str, skipped: &'a [String]) -> Vec<&'a str> {
    let expected: Vec<&str> =
        expected.split(',').map(str::trim).filter(|text| !text.is_empty()).collect();
    let is_expected = |line: &str| expected.iter().any(|text| line.contains(text));
    skipped.iter().map(String::as_str).filter(|line| !is_expected(line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_listed_skips_are_expected() {
        let skipped = ["SKIPPED a: needs root", "SKIPPED b: no etcd"].map(str::to_owned);
        assert_eq!(not_among("", &skipped), skipped);
        assert_eq!(not_among("needs root,", &skipped), ["SKIPPED b: no etcd"]);
        assert_eq!(not_among("needs root, etcd", &skipped), [""; 0]);
    }
}
