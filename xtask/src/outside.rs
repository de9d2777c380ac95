//! `cargo xtask outside`: checks the crates as their users get them: as packages, as documentation, and one at a time.

use std::fs;
use std::process::Command;

use xtask::root;

use crate::cargo::{cargo, libraries, succeeds, target};
use crate::example_programs;
use crate::parts::all_pass;
use crate::workspaces::{cargo_in, document_with, write_workspace};

/// `k8s-openapi` does not compile without an API version.
const API_VERSION: &str = "--features=quorate-kubernetes/latest";

/// The features that must compile one at a time.
const FEATURES: [(&str, &[&str]); 2] = [
    ("quorate", &["", "tokio", "health", "multi-master", "cron", "srv", "client", "postgres"]),
    ("quorate-sim", &["", "service", "cluster"]),
];

pub(crate) fn run() -> bool {
    all_pass([
        packages(),
        documentation_without_features(),
        each_library_alone(),
        each_feature_alone(),
        example_programs::check() && example_programs::document_their_libraries(),
    ])
}

/// Packages all crates, and then compiles and documents the packages with all features, as docs.rs does.
///
/// Cargo's own verification would reuse the packages of an earlier run that have the same version.
fn packages() -> bool {
    let mut packages = libraries(root());
    packages.push("--package=quorate-node".to_owned());
    let folder = target().join("packages");
    // The directory is missing at the first call.
    let _ = fs::remove_dir_all(&folder);
    let mut package = cargo_in(root(), &folder);
    package.args(["package", "--quiet", "--allow-dirty", "--no-verify", "--exclude-lockfile"]);
    if !succeeds(package.args(&packages)) {
        return false;
    }

    let mut members = Vec::new();
    let mut patches = "[patch.crates-io]\n".to_owned();
    for name in packages.iter().map(|option| option.trim_start_matches("--package=")) {
        let member = format!("{name}-{}", env!("CARGO_PKG_VERSION"));
        // With `-m`, the files are newer than any earlier build.
        let unpack = ["-xzmf", &format!("package/{member}.crate")];
        if !succeeds(Command::new("tar").args(unpack).current_dir(&folder)) {
            return false;
        }
        patches += &format!("{name}.path = \"{member}\"\n");
        members.push(member);
    }
    write_workspace(&folder, &members, &patches).expect("the build directory is writable");

    let cargo = || cargo_in(&folder, &target().join("hosted"));
    succeeds(cargo().args(["check", "--quiet", "--all-features"]))
        && succeeds(document_with(&mut cargo(), "-Zcrate-attr=feature(doc_cfg)"))
}

/// Finds links to items that exist only with a feature.
fn documentation_without_features() -> bool {
    let mut call = vec!["doc", "--quiet", "--no-deps", "--no-default-features", API_VERSION];
    let libraries = libraries(root());
    call.extend(libraries.iter().map(String::as_str));
    cargo(&call)
}

/// Finds a library that relies on a feature which only another crate enables.
fn each_library_alone() -> bool {
    all_pass(libraries(root()).iter().map(|library| cargo(&["check", "--quiet", library])))
}

fn each_feature_alone() -> bool {
    let check = |package, feature| {
        cargo(&["check", "--quiet", "--no-default-features", "-p", package, "--features", feature])
    };
    all_pass(FEATURES.map(|(package, all)| all_pass(all.iter().map(|it| check(package, it)))))
}
