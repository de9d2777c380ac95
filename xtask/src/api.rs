//! Prepares rustdoc's JSON for the API comparison in `xtask/rules`.

use std::fs::{self, File};
use std::path::Path;

use xtask::{root, say};

use crate::cargo::{command, libraries, rules, succeeds, target};
use crate::releases::PREVIOUS;
use crate::workspaces::{cargo_in, document_with};

/// Whether programs that were written for the previous release still compile.
pub(crate) fn compare() -> bool {
    let current = target().join("api/current");
    let facts = target().join("api").join(facts_name());
    let stored = root().join("xtask/rules/released").join(facts_name() + ".gz");
    if !stored.is_file() && PREVIOUS.skip_if_missing("the API comparison") {
        return true;
    }
    if !document(root(), &current) {
        return false;
    }
    let output = File::create(&facts).expect("the build directory is writable");
    let has_facts = if stored.is_file() {
        succeeds(command("gzip").arg("-dc").arg(stored).stdout(output))
    } else {
        say(&format!(
            "To save the next step, compress {} to {}.",
            facts.display(),
            stored.display()
        ));
        let earlier = target().join("api/earlier");
        PREVIOUS.check_out().is_some_and(|source| document(&source, &earlier))
            && succeeds(rules("facts").arg(earlier.join("doc")).stdout(output))
    };
    has_facts && succeeds(rules("api").args([facts, current.join("doc")]))
}

/// rustdoc's JSON is unstable, so the facts about a release hold only for the Rust version that has found them.
fn facts_name() -> String {
    let version = command("rustc").arg("--version").output().expect("rustc runs").stdout;
    let version = String::from_utf8_lossy(&version);
    format!("{}-rust-{}.txt", PREVIOUS.commit, version.split(' ').nth(1).unwrap_or_default())
}

/// Writes rustdoc's JSON for all libraries of the checkout `source` to `output/doc`.
fn document(source: &Path, output: &Path) -> bool {
    // The directory is missing at the first call.
    let _ = fs::remove_dir_all(output);
    let json = "-Zunstable-options --output-format=json --document-hidden-items --cap-lints=allow";
    succeeds(document_with(&mut cargo_in(source, output), json).args(libraries(source)))
}
