//! Builds other workspaces, such as the example programs or an earlier release, with shared dependencies.
//!
//! Cargo reuses a dependency if its build directory, its profile and its features are the same.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use xtask::root;

use crate::cargo::{cargo_command, succeeds, target};

/// The profiles are the last part of a manifest, and begin with this line.
const FIRST_PROFILE: &str = "[profile.dev]";

/// A call of cargo for the workspace `source`. Only the final programs and documentation go to `output`.
pub(crate) fn cargo_in(source: &Path, output: &Path) -> Command {
    let mut cargo = cargo_command();
    cargo.current_dir(source);
    // In our directory, a release would run the build script of `ring` again, and most of our crates would be rebuilt.
    let releases = target().join("releases");
    let build = if source.starts_with(&releases) { releases.join("build") } else { target() };
    cargo.env("CARGO_BUILD_BUILD_DIR", build).env("CARGO_TARGET_DIR", output);
    cargo
}

/// Builds `targets` into `output/debug`, without assertions and overflow checks. That leaves out only the
/// optimisation of a release build, which would take three quarters of the time.
pub(crate) fn build_as_shipped(source: &Path, targets: &[&str], output: &Path) -> bool {
    let mut cargo = cargo_in(source, output);
    cargo.args(["build", "--quiet", "--config=profile.dev.package.tokio.opt-level=0"]);
    cargo.env("CARGO_PROFILE_DEV_DEBUG_ASSERTIONS", "false");
    cargo.env("CARGO_PROFILE_DEV_OVERFLOW_CHECKS", "false");
    succeeds(cargo.args(targets))
}

/// Makes `cargo` document libraries with all their features. rustdoc's `options` may be unstable.
pub(crate) fn document_with<'a>(cargo: &'a mut Command, options: &str) -> &'a mut Command {
    cargo.args(["doc", "--quiet", "--no-deps", "--lib", "--all-features"]);
    cargo.env("RUSTDOC", root().join("xtask/unstable-rustdoc")).env("RUSTDOCFLAGS", options)
}

/// Makes `directory` a workspace with the profiles and the locked versions of this one, and with further `sections`.
pub(crate) fn write_workspace(
    directory: &Path,
    members: &[String],
    sections: &str,
) -> io::Result<()> {
    let manifest = format!("[workspace]\nresolver = \"3\"\nmembers = {members:?}\n\n{sections}\n");
    fs::write(directory.join("Cargo.toml"), with_our_profiles(&manifest))?;
    fs::copy(root().join("Cargo.lock"), directory.join("Cargo.lock")).map(drop)
}

/// Replaces the profiles in `manifest` with those of this workspace.
pub(crate) fn with_our_profiles(manifest: &str) -> String {
    let ours = fs::read_to_string(root().join("Cargo.toml")).expect("the manifest is readable");
    let (_, profiles) = ours.split_once(FIRST_PROFILE).expect("the manifest has profiles");
    let rest = manifest.split_once(FIRST_PROFILE).map_or(manifest, |(rest, _)| rest);
    format!("{rest}{FIRST_PROFILE}{profiles}")
}
