//! Compiles a release's Rust programs against the current crates.
//!
//! Each program becomes a package. One call of cargo checks them all, so their dependencies are compiled only once, with
//! the features of all programs.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use xtask::root;

use super::{Results, at_its_line, copy_name, failure, pages, tracked_files};
use crate::cargo::target;
use crate::example_programs::{TUTORIAL, blocks, copy, copy_tutorial, head, numbered_blocks};
use crate::workspaces::{cargo_in, write_workspace};

/// What a program may use without stating it, as a doctest or a crate's own example does.
const IMPLIED_DEPENDENCIES: &str = r#"[dependencies]
anyhow = "1"
axum = { version = "0.8", default-features = false, features = ["http1", "json", "tokio"] }
bytes = "1"
futures-util = "0.3"
quorate = { git = "REPOSITORY", features = ["client", "cron", "health", "multi-master"] }
quorate-api = { git = "REPOSITORY" }
quorate-core = { git = "REPOSITORY" }
quorate-multi-master = { git = "REPOSITORY" }
quorate-raft = { git = "REPOSITORY", features = ["tokio"] }
quorate-sim = { git = "REPOSITORY", features = ["axum"] }
quorate-tokio = { git = "REPOSITORY" }
serde = { version = "1", features = ["derive"] }
tokio = { version = "1", features = ["macros", "rt-multi-thread", "test-util"] }
tracing-subscriber = "0.3"
"#;

/// The program that each package belongs to. The tutorial has several packages.
type Packages = BTreeMap<String, String>;

/// Copies the programs of the checkout `source` to a workspace in `directory`, and checks that.
pub(super) fn check(source: &Path, directory: &Path) -> io::Result<Results> {
    let packages = copy_programs(source, directory)?;
    let mut results = Results::new();
    let mut members = Vec::new();
    for (package, program) in &packages {
        // With a single missing crate or feature, cargo would refuse the whole workspace.
        let manifest = fs::read_to_string(directory.join(package).join("Cargo.toml"))?;
        let errors: Vec<String> = manifest.lines().filter_map(missing_dependency).collect();
        if errors.is_empty() {
            members.push(package.clone());
        }
        results.entry(program.clone()).or_default().extend(errors);
    }
    write_workspace(directory, &members, "")?;

    // As a test, a program needs no `main`, and its `#[test]` functions are checked too.
    let mut cargo = cargo_in(directory, &target());
    cargo.args(["check", "--quiet", "--workspace", "--tests", "--keep-going"]);
    let output = cargo.args(["--message-format=short", "--color=never"]).output()?;
    let errors = assign_errors(&packages, &String::from_utf8_lossy(&output.stderr));
    let errors = errors.filter(|errors| output.status.success() == errors.is_empty());
    for (program, errors) in errors.ok_or_else(|| failure("cargo", &output))? {
        results.entry(program).or_default().extend(errors);
    }
    Ok(results)
}

fn copy_programs(source: &Path, directory: &Path) -> io::Result<Packages> {
    let mut packages = Packages::new();
    for package in copy_tutorial(source, directory)? {
        packages.insert(package, TUTORIAL.to_owned());
    }
    let mut add = |program: String, stated: &[&str], code: &str| {
        let package = copy_name(&program);
        packages.insert(package.clone(), program);
        copy(directory, &package, &dependencies(stated), code)
    };
    for page in pages(source)?.iter().filter(|page| *page != TUTORIAL) {
        let text = fs::read_to_string(source.join(page))?;
        let mut stated = Vec::new();
        for (line, kind, code) in numbered_blocks(&text) {
            if kind == "toml" {
                stated.push(code);
            } else if kind.split(',').next() == Some("rust") {
                add(format!("{page}:{line}"), &stated, &at_its_line(line, code))?;
            }
        }
    }
    for path in tracked_files(source, &["examples/*.rs", ":(glob)crates/*/examples/*.rs"])? {
        let code = fs::read_to_string(source.join(&path))?;
        let head = head(&code);
        let stated = blocks(&head).filter(|(kind, _)| *kind == "toml").map(|(_, block)| block);
        add(path, &Vec::from_iter(stated), &code)?;
    }
    Ok(packages)
}

/// A code block with the implied dependencies, and with those in the `stated` blocks. The last line for a crate wins.
fn dependencies(stated: &[&str]) -> String {
    let mut lines = BTreeMap::new();
    for block in [IMPLIED_DEPENDENCIES].iter().chain(stated) {
        let mut section = "";
        for line in block.lines() {
            if line.starts_with('[') {
                section = line;
            } else if section.ends_with("dependencies]")
                && let Some((name, _)) = line.split_once(" = ")
            {
                lines.insert(name, line);
            }
        }
    }
    let lines = Vec::from_iter(lines.into_values()).join("\n");
    format!("\n```toml\n[dependencies]\n{lines}\n```")
}

/// The error for a `line` of a manifest that needs one of our crates or features which is gone.
fn missing_dependency(line: &str) -> Option<String> {
    let (name, _) = line.split_once(" = ").filter(|(name, _)| name.starts_with("quorate"))?;
    let manifest = root().join("crates").join(name).join("Cargo.toml");
    let Ok(manifest) = fs::read_to_string(manifest) else {
        return Some(format!("there is no crate `{name}`"));
    };
    let (_, features) = line.split_once("features = [")?;
    let (features, _) = features.split_once(']')?;
    let mut features = features.split('"').skip(1).step_by(2);
    let missing = features.find(|feature| !manifest.contains(&format!("\n{feature} = [")))?;
    Some(format!("`{name}` has no feature `{missing}`"))
}

/// The errors of the broken programs in cargo's `report`. Returns `None` if a dependency doesn't compile, because the
/// programs that need it were not checked.
fn assign_errors(packages: &Packages, report: &str) -> Option<Results> {
    let mut results = Results::new();
    for line in report.lines().filter(|line| line.starts_with("error")) {
        let (package, _) = line.strip_prefix("error: could not compile `")?.split_once('`')?;
        let errors = results.entry(packages.get(package)?.clone()).or_default();
        let folder = format!("{package}/");
        let details = report.lines().filter(|it| it.starts_with(&folder) && it.contains(": error"));
        errors.extend(details.chain([line]).map(str::to_owned));
    }
    Some(results)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assign(report: &str) -> Option<Results> {
        let packages = [("a_md_1", "a.md:1"), ("a_md_12", "a.md:12")];
        let packages = packages.map(|(package, program)| (package.to_owned(), program.to_owned()));
        assign_errors(&Packages::from(packages), report)
    }

    #[test]
    fn a_program_is_broken_by_an_error_and_not_by_a_warning() {
        let warning = "a_md_12/src/main.rs:14:1: warning: function `buy` is never used";
        let error = "a_md_1/src/main.rs:3:9: error[E0599]: no method named `strict` found";
        let summary = "error: could not compile `a_md_1` (bin \"a_md_1\" test)";
        let results = assign(&[warning, error, summary].join("\n")).unwrap();
        assert_eq!(Vec::from_iter(results.keys()), ["a.md:1"]);
        assert_eq!(results["a.md:1"], [error, summary]);
    }

    #[test]
    fn an_error_outside_of_the_programs_gives_no_results() {
        assert_eq!(assign("error: could not compile `quorate-core` (lib)"), None);
        assert_eq!(assign("error: failed to run custom build command for `ring`"), None);
    }

    #[test]
    fn a_crate_or_a_feature_that_is_gone_is_an_error_of_the_program() {
        let missing = |line| missing_dependency(line).unwrap_or_default();
        assert_eq!(missing(r#"quorate = { path = "p", features = ["cron", "tokio"] }"#), "");
        assert_eq!(missing(r#"tokio = { version = "1", features = ["macros"] }"#), "");
        assert_eq!(missing(r#"quorate-gone = { path = "p" }"#), "there is no crate `quorate-gone`");
        assert_eq!(
            missing(r#"quorate = { path = "p", features = ["cron", "gone"] }"#),
            "`quorate` has no feature `gone`"
        );
    }

    #[test]
    fn stated_dependencies_replace_the_implied_ones_and_other_sections_are_left_out() {
        let block = dependencies(&["[dev-dependencies]\nanyhow = \"2\"\n[node]\nid = \"n1\""]);
        assert!(block.starts_with("\n```toml\n[dependencies]\nanyhow = \"2\"\naxum = "), "{block}");
        assert!(!block.contains("n1"), "{block}");
    }
}
