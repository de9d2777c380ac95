//! The earlier releases, built from the repository's history.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use xtask::root;

use crate::cargo::{cargo_in, has_nextest, shared_target, succeeds, target};
use crate::external;
use crate::skips::skip;

/// A commit whose programs, data and messages must keep working.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Release {
    commit: &'static str,
    /// The newest data format that it reads.
    format: u32,
    /// The example with its shop on PostgreSQL.
    shop: Option<&'static str>,
}

/// All releases, the newest last.
pub(crate) const RELEASED: [Release; 5] = [
    Release { commit: "5ac82e6", format: 2, shop: None },
    Release { commit: "29345a6", format: 3, shop: None },
    Release { commit: "fda78c76", format: 4, shop: None },
    Release { commit: "5b78d025", format: 4, shop: Some("shop_postgres") },
    Release { commit: "4ef273a5", format: 5, shop: Some("shop") },
];

pub(crate) const PREVIOUS: Release = RELEASED[RELEASED.len() - 1];

impl Release {
    /// Builds this release, and tests an upgrade from it.
    pub(crate) fn test_upgrade(self) -> bool {
        if self.skip_if_missing("an upgrade") {
            return true;
        }
        if !has_nextest() {
            return false;
        }
        let Some(programs) = self.programs() else { return false };
        let mut tests = external::nextest("upgrade");
        tests.env("QUORATE_OLDER", programs.join("quorated"));
        tests.env("QUORATE_OLDER_FORMAT", self.format.to_string());
        if let Some(shop) = self.shop {
            tests.env("QUORATE_OLDER_SHOP", programs.join(shop));
        } else {
            tests.arg("--filterset=not binary(shop)");
        }
        succeeds(&mut tests)
    }

    /// Reports `check` as skipped and returns `true` if this clone lacks the release.
    pub(crate) fn skip_if_missing(self, check: &str) -> bool {
        let mut git = Command::new("git");
        git.args(["cat-file", "-e", self.commit]).current_dir(root()).stderr(Stdio::null());
        let is_missing = !git.status().is_ok_and(|status| status.success());
        if is_missing {
            let what = format!("{check} ({})", self.commit);
            skip(&what, "the history lacks this commit: run `git fetch --unshallow`");
        }
        is_missing
    }

    /// The directory with this release's `quorated` and shop, which are built at the first call.
    fn programs(self) -> Option<PathBuf> {
        let kept = self.folder().join("programs");
        if kept.join("quorated").is_file() {
            return Some(kept);
        }
        let mut targets = vec!["--package=quorate-node", "--bin=quorated"];
        if let Some(shop) = self.shop {
            targets.extend(["--package=quorate-examples", "--example", shop]);
        }
        let built = build_unoptimised(&self.check_out()?, &targets)?;
        fs::create_dir_all(&kept).expect("the build directory is writable");
        let keep = |folder: &Path, name: &str| {
            fs::rename(folder.join(name), kept.join(name)).expect("cargo has built the program");
        };
        if let Some(shop) = self.shop {
            keep(&built.join("examples"), shop);
        }
        keep(&built, "quorated");
        Some(kept)
    }

    /// Checks the release out below `target`, and returns the directory.
    pub(crate) fn check_out(self) -> Option<PathBuf> {
        let source = self.folder().join("source");
        // The directory is missing at the first call.
        let _ = fs::remove_dir_all(&source);
        let mut clone = Command::new("git");
        clone.args(["clone", "--quiet", "--no-checkout"]).arg(root()).arg(&source);
        let mut checkout = Command::new("git");
        checkout.arg("-C").arg(&source).args(["checkout", "--quiet", self.commit]);
        (succeeds(&mut clone) && succeeds(&mut checkout)).then_some(source)
    }

    /// The directory for everything that is made from this release.
    fn folder(self) -> PathBuf {
        target().join("releases").join(self.commit)
    }
}

/// Builds `targets` of the checkout `source` with the features and the profile of a release, and returns their
/// directory. It leaves out only the optimisation, which would take three quarters of the time.
pub(crate) fn build_unoptimised(source: &Path, targets: &[&str]) -> Option<PathBuf> {
    let mut cargo = cargo_in(source, "build")?;
    succeeds(cargo.args(targets)).then(|| shared_target().join("release"))
}
