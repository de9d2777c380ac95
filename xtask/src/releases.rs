//! The earlier releases, built from the repository's history.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::cargo::{build_unoptimised, root, succeeds, target};
use crate::suite::{Run, skip};

/// A commit whose programs, data and messages must keep working.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Release {
    pub(crate) commit: &'static str,
    /// The newest data format that it reads.
    format: &'static str,
}

/// All releases, the newest last.
pub(crate) const RELEASED: [Release; 4] = [
    Release { commit: "5ac82e6", format: "2" },
    Release { commit: "29345a6", format: "3" },
    Release { commit: "fda78c76", format: "4" },
    Release { commit: "5b78d025", format: "4" },
];

pub(crate) const PREVIOUS: Release = RELEASED[RELEASED.len() - 1];

/// Selects the test of an upgrade in the end-to-end tests.
pub(crate) const UPGRADE_TEST: &str = "external::older::";

impl Release {
    /// Builds this release, and returns the test of an upgrade from it. `end_to_end` is the program with
    /// that test.
    pub(crate) fn upgrade_test(self, end_to_end: &Run) -> Option<Run> {
        let name = format!("an upgrade from {}", self.commit);
        let quorated = self.build(&name, &["--package=quorate-node"], "quorated")?;
        let test = end_to_end.clone().named(&name).filtered(&[UPGRADE_TEST]);
        let test = test.with("QUORATE_OLDER", &quorated.to_string_lossy());
        Some(test.with("QUORATE_OLDER_FORMAT", self.format))
    }

    /// Builds this release's shop on PostgreSQL, and returns the test of a rollout from it. `shop` is the program with
    /// that test.
    pub(crate) fn rollout_test(self, shop: &Run) -> Option<Run> {
        let name = format!("a rollout on PostgreSQL from {}", self.commit);
        let targets = ["--package=quorate-examples", "--example=shop_postgres"];
        let older = self.build(&name, &targets, "examples/shop_postgres")?;
        Some(shop.clone().named(&name).with("QUORATE_OLDER_SHOP", &older.to_string_lossy()))
    }

    fn is_in_history(self) -> bool {
        let mut git = Command::new("git");
        git.args(["cat-file", "-e", self.commit]).current_dir(root()).stderr(Stdio::null());
        git.status().is_ok_and(|status| status.success())
    }

    /// Builds `program` for `test`, and returns its path. If a step fails, the program is missing and the test fails.
    fn build(self, test: &str, targets: &[&str], program: &str) -> Option<PathBuf> {
        if !self.is_in_history() {
            skip(test, "the history lacks this commit: run `git fetch --unshallow`");
            return None;
        }
        let folder = target().join("older");
        let built = folder.join("release").join(program);
        let kept = folder.join(format!("{}-{}", built.file_name()?.display(), self.commit));
        let mut build = build_unoptimised(&folder, targets);
        if !kept.is_file()
            && self.check_out().is_some_and(|source| succeeds(build.current_dir(source)))
        {
            let _ = fs::rename(built, &kept);
        }
        Some(kept)
    }

    /// Checks the release out below `target`, and returns the directory.
    pub(crate) fn check_out(self) -> Option<PathBuf> {
        let source = target().join("older/source");
        // The directory is missing at the first call.
        let _ = fs::remove_dir_all(&source);
        let mut clone = Command::new("git");
        clone.args(["clone", "--quiet", "--no-checkout"]).arg(root()).arg(&source);
        let mut checkout = Command::new("git");
        checkout.arg("-C").arg(&source).args(["checkout", "--quiet", self.commit]);
        (succeeds(&mut clone) && succeeds(&mut checkout)).then_some(source)
    }
}
