//! Prepares rustdoc's JSON for the API comparison in `xtask/rules`.

use std::fs;
use std::path::Path;

use xtask::root;

use crate::cargo::{libraries, rules, succeeds, target};
use crate::releases::PREVIOUS;
use crate::workspaces::{cargo_in, document_with};

/// Whether programs that were written for the previous release still compile.
pub(crate) fn compare() -> bool {
    if PREVIOUS.skip_if_missing("the API comparison") {
        return true;
    }
    let earlier = target().join("api/earlier");
    let current = target().join("api/current");
    PREVIOUS.check_out().is_some_and(|source| document(&source, &earlier))
        && document(root(), &current)
        && succeeds(rules("api").args([earlier.join("doc"), current.join("doc")]))
}

/// Writes rustdoc's JSON for all libraries of the checkout `source` to `output/doc`.
fn document(source: &Path, output: &Path) -> bool {
    // The directory is missing at the first call.
    let _ = fs::remove_dir_all(output);
    // The JSON output is unstable, but one toolchain writes both sides of the comparison.
    let json = "-Zunstable-options --output-format=json --document-hidden-items --cap-lints=allow";
    succeeds(document_with(&mut cargo_in(source, output), json).args(libraries(source)))
}
