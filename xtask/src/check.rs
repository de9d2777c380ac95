//! `cargo xtask check`: the quick checks for the edit cycle.

use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::time::SystemTime;

use crate::cargo::Build;
use crate::lint::{clippy, format};
use crate::suite::{Run, Suite, build_tests};
use crate::test::{rules, simulation};

const HELP: &str = "\
Runs the quick checks: format, rules, lints, and the fast tests of what changed.

Usage: cargo xtask check

A test runs if it has not passed since its code, a dependency or its data changed. Tests of running nodes and
real servers, long simulations and the examples in the documentation are left to `cargo xtask test` and
`cargo xtask extended`.";

const SEEDS: &str = "0..200";

/// The test programs that take long, and the arguments that select their fast tests.
const FAST_PARTS: &[(&str, &[&str])] = &[
    ("quorate-sim-cluster/it", &["plans::"]),
    ("quorate-sim/it", &["locks::", "failover::", "collections::", "runner::"]),
];

/// Compares the code with the documentation, which cargo does not track.
const INTERFACE: &str = "tests/interface";

pub(crate) fn run(options: &[String]) -> ExitCode {
    if !options.is_empty() {
        return crate::print_help(options, HELP);
    }
    let mut suite = Suite::begin();
    suite.run(format());
    suite.run(clippy());
    if suite.has_failed() {
        return suite.end();
    }
    let Some(tests) = build_tests(Build::CHECKED.cargo("build", None)) else {
        return ExitCode::FAILURE;
    };
    suite.run(rules());
    let mut tests: Vec<Run> = tests.into_iter().filter_map(fast_part).collect();
    tests.sort_by_key(|test| !test.is_unit_test());
    for test in tests.into_iter().chain([simulation(SEEDS)]) {
        let stamp = test.log().with_extension("passed");
        if test.name == INTERFACE
            || has_changed(&stamp, &[test.program(), &test.folder().join("tests")])
        {
            // Without its stamp, a test only runs again.
            let _ = if suite.run(test) { fs::write(stamp, "") } else { fs::remove_file(stamp) };
        }
    }
    suite.end()
}

fn fast_part(test: Run) -> Option<Run> {
    if let Some((_, arguments)) = FAST_PARTS.iter().find(|(name, _)| *name == test.name) {
        return Some(test.filtered(arguments));
    }
    (test.is_unit_test() || test.name == INTERFACE || !test.mostly_waits()).then_some(test)
}

/// Whether `stamp` is missing, or older than something in `inputs`.
fn has_changed(stamp: &Path, inputs: &[&Path]) -> bool {
    modified(stamp).is_none_or(|passed| inputs.iter().any(|input| modified(input) >= Some(passed)))
}

/// When the file, or anything in the directory, last changed.
fn modified(path: &Path) -> Option<SystemTime> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let own = fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    entries.map(|entry| modified(&entry.path())).fold(own, Ord::max)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_test_runs_until_it_has_passed_and_again_after_a_change_of_its_data() {
        let folder = std::env::temp_dir().join(format!("xtask-check-{}", std::process::id()));
        let stamp = folder.join("passed");
        let tests = folder.join("tests");
        fs::create_dir_all(tests.join("plans")).unwrap();
        let write = |path: &Path, later: u64| {
            let time = modified(&folder).unwrap() + Duration::from_secs(later);
            fs::File::create(path).unwrap().set_modified(time).unwrap();
        };
        assert!(has_changed(&stamp, &[&tests]));
        write(&stamp, 100);
        assert!(!has_changed(&stamp, &[&tests]));
        write(&tests.join("plans/new.toml"), 100);
        assert!(has_changed(&stamp, &[&tests]));
        fs::remove_dir_all(&folder).unwrap();
    }
}
