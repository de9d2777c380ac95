//! The earlier releases, built from the repository's history.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use xtask::root;

use crate::cargo::{has_nextest, succeeds, target};
use crate::external;
use crate::skips::skip;
use crate::workspaces::{build_as_shipped, with_our_profiles};

/// A commit whose programs, data and messages must keep working.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Release {
    pub(crate) commit: &'static str,
    /// The newest data format that it reads.
    format: u32,
    /// The example with its shop on PostgreSQL.
    shop: Option<&'static str>,
    /// Whether to test its `quorated` on PostgreSQL, etcd and Kubernetes.
    stores: bool,
}

/// All releases, the newest last.
pub(crate) const RELEASED: [Release; 7] = [
    Release { commit: "5ac82e6", format: 2, shop: None, stores: false },
    Release { commit: "29345a6", format: 3, shop: None, stores: false },
    Release { commit: "fda78c76", format: 4, shop: None, stores: false },
    Release { commit: "5b78d025", format: 4, shop: Some("shop_postgres"), stores: false },
    Release { commit: "4ef273a5", format: 5, shop: Some("shop"), stores: true },
    Release { commit: "6bb20eb6", format: 5, shop: Some("shop"), stores: true },
    Release { commit: "a754b90f", format: 5, shop: Some("shop"), stores: true },
];

pub(crate) const PREVIOUS: Release = RELEASED[RELEASED.len() - 1];

impl Release {
    /// This release without what takes longest to build and to test: the stores and the shop.
    pub(crate) const fn without_stores(self) -> Self {
        Self { shop: None, stores: false, ..self }
    }

    /// Builds this release, and tests an upgrade from it. `filterset` selects among the tests that apply to it.
    pub(crate) fn test_upgrade(self, filterset: &str) -> bool {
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
        let mut filter = format!("--filterset={filterset}");
        if let Some(shop) = self.shop {
            tests.env("QUORATE_OLDER_SHOP", programs.join("examples").join(shop));
        } else {
            filter.push_str(" - binary(shop)");
        }
        if !self.stores {
            filter.push_str(" - test(two_releases_share_the_role)");
        }
        // What transactions and TTLs do beside older nodes is promised only for 0.1.1 and later.
        filter.push_str(match (self.format, self.commit) {
            (..5, _) => " - binary(bank) - test(a_ttl_waits) - test(deadlines_survive)",
            // The last release without TTLs.
            (_, "4ef273a5") => " - test(deadlines_survive)",
            _ => {
                tests.env("QUORATE_OLDER_HAS_TTLS", "1");
                " - test(a_ttl_waits)"
            }
        });
        tests.arg(filter);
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

    /// Builds this release's `quorated` and shop, and returns their directory.
    pub(crate) fn programs(self) -> Option<PathBuf> {
        let mut targets = vec!["--package=quorate-node", "--bin=quorated"];
        if let Some(shop) = self.shop {
            targets.extend(["--package=quorate-examples", "--example", shop]);
        }
        if self.stores {
            targets.push("--features=quorate-node/stores");
        }
        let output = self.folder();
        build_as_shipped(&self.check_out()?, &targets, &output).then(|| output.join("debug"))
    }

    /// Checks the release out below `target` at the first call, and returns the directory.
    pub(crate) fn check_out(self) -> Option<PathBuf> {
        let source = self.folder().join("checkout");
        if source.is_dir() {
            return Some(source);
        }
        let unfinished = self.folder().join("unfinished");
        // The directory exists only after an interrupted call.
        let _ = fs::remove_dir_all(&unfinished);
        let mut clone = Command::new("git");
        clone.args(["clone", "--quiet", "--no-checkout"]).arg(root()).arg(&unfinished);
        let mut checkout = Command::new("git");
        checkout.arg("-C").arg(&unfinished).args(["checkout", "--quiet", self.commit]);
        if !succeeds(&mut clone) || !succeeds(&mut checkout) {
            return None;
        }
        let path = unfinished.join("Cargo.toml");
        let manifest = fs::read_to_string(&path).expect("a release has a manifest");
        fs::write(path, with_our_profiles(&self.with_own_version(&manifest)))
            .and_then(|()| fs::rename(unfinished, &source))
            .expect("the build directory is writable");
        Some(source)
    }

    /// Appends the commit to the version in `manifest`. Cargo can't tell two checkouts of one version apart, and
    /// would take the compiled crates of one for those of the other.
    fn with_own_version(self, manifest: &str) -> String {
        let line = manifest.lines().find(|line| line.starts_with("version = "));
        let line = line.expect("the workspace has a version");
        let own = format!("{}+{}\"", line.trim_end_matches('"'), self.commit);
        manifest.replace(&format!("\n{line}\n"), &format!("\n{own}\n"))
    }

    /// The directory for everything that is made from this release.
    fn folder(self) -> PathBuf {
        target().join("releases").join(self.commit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkout_gets_its_own_version_and_keeps_its_requirements() {
        let manifest = "a = { version = \"0.1.0\" }\nversion = \"0.1.0\"\n";
        let expected = "a = { version = \"0.1.0\" }\nversion = \"0.1.0+5ac82e6\"\n";
        assert_eq!(RELEASED[0].with_own_version(manifest), expected);
    }
}
