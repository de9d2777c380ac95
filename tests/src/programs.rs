//! Finds the `quorated` under test. `quoratectl` is in the same directory.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// The path of `quorated`: the environment variable `QUORATED`, or else the program that cargo has built.
///
/// # Panics
///
/// If the program is missing, or its build fails.
#[must_use]
pub fn binary() -> PathBuf {
    static PATH: LazyLock<PathBuf> = LazyLock::new(|| match env::var_os("QUORATED") {
        Some(path) => path.into(),
        None if cfg!(feature = "prebuilt") => beside_this_program(),
        None => build(),
    });
    PATH.clone()
}

fn beside_this_program() -> PathBuf {
    let quorated = profile_directory().join("quorated");
    assert!(quorated.is_file(), "cargo hasn't built quorated: add `-p quorate-tests`");
    quorated
}

/// Cargo builds only the programs of the selected packages, so `cargo test -p quorate-tests` would otherwise find
/// no `quorated`, or an outdated one.
fn build() -> PathBuf {
    // In the usual directory, this build and that of the tests would invalidate each other, because `ring` watches
    // variables that cargo sets for a test.
    let target = profile_directory().with_file_name("programs");
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--package=quorate-node", "--target-dir"]).arg(&target);
    if cfg!(feature = "external") {
        cargo.arg("--features=srv,stores");
    }
    assert!(cargo.status().is_ok_and(|status| status.success()), "{cargo:?} failed");
    target.join("debug/quorated")
}

/// Such as `target/debug`. Where a test lies below it is up to cargo.
fn profile_directory() -> PathBuf {
    let own = env::current_exe().expect("this program has a path");
    let directory = own.ancestors().find(|directory| directory.join(".cargo-lock").exists());
    directory.map_or_default(Path::to_owned)
}
