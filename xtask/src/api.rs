//! Prepares rustdoc's JSON for the API comparison in `xtask/rules`.

use std::fs;
use std::path::Path;

use xtask::root;

use crate::cargo::{cargo_in, libraries, rules, shared_target, succeeds};
use crate::releases::PREVIOUS;

/// Whether programs that were written for the previous release still compile.
pub(crate) fn compare() -> bool {
    if PREVIOUS.skip_if_missing("the API comparison") {
        return true;
    }
    let earlier = shared_target().join("api-earlier");
    let current = shared_target().join("api-current");
    PREVIOUS.check_out().is_some_and(|source| document(&source, &earlier))
        && document(root(), &current)
        && succeeds(rules("api").args([earlier, current]))
}

/// Writes rustdoc's JSON for all libraries of the checkout `source` to the directory `json`.
fn document(source: &Path, json: &Path) -> bool {
    // The directory is missing at the first call.
    let _ = fs::remove_dir_all(json);
    let Some(mut cargo) = cargo_in(source, "doc") else { return false };
    cargo.args(["--no-deps", "--lib", "--all-features"]).args(libraries(source));
    // The JSON output is unstable, but one toolchain writes both sides of the comparison.
    let flags = "-Zunstable-options --output-format=json --document-hidden-items --cap-lints=allow";
    if !succeeds(cargo.env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", flags)) {
        return false;
    }
    fs::rename(shared_target().join("doc"), json).expect("rustdoc has written its output");
    true
}
