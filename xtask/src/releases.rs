//! The previous release, built from the repository's history.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use xtask::root;

use crate::cargo::{has_nextest, succeeds, target};
use crate::external;
use crate::skips::skip;
use crate::workspaces::{build_as_shipped, with_our_profiles};

/// A commit whose programs and messages must keep working.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Release {
    pub(crate) commit: &'static str,
    /// Whether to test its shop, and its `quorated` on PostgreSQL, etcd and Kubernetes.
    stores: bool,
}

pub(crate) const PREVIOUS: Release = Release { commit: "a754b90f", stores: true };

impl Release {
    /// This release without what takes longest to build and to test: the stores and the shop.
    pub(crate) const fn without_stores(self) -> Self {
        Self { stores: false, ..self }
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
        let mut filter = format!("--filterset={filterset}");
        if self.stores {
            tests.env("QUORATE_OLDER_SHOP", programs.join("examples/shop"));
        } else {
            filter.push_str(" - binary(shop) - test(two_releases_share_the_role)");
        }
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

    /// Builds this release's programs and shop, and returns their directory.
    pub(crate) fn programs(self) -> Option<PathBuf> {
        let mut targets = vec!["--package=quorate-node", "--bins"];
        if self.stores {
            targets.extend(["--package=quorate-examples", "--example=shop"]);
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
        let expected = "a = { version = \"0.1.0\" }\nversion = \"0.1.0+a754b90f\"\n";
        assert_eq!(PREVIOUS.with_own_version(manifest), expected);
    }
}
