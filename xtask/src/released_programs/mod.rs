//! Checks that the programs in the previous release's manual and examples still build, unless the changelog lists them.
//!
//! A program is named by its path in that release. A code block also has the number of its opening line, as in
//! `docs/guides/state.md:12`.

mod changelog;
mod python;
mod rust;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Output};
use std::{fs, io};

use xtask::{root, say};

use crate::cargo::target;
use crate::releases::PREVIOUS;

/// The errors of each program. One that builds has none.
type Results = BTreeMap<String, Vec<String>>;

pub(crate) fn check() -> bool {
    if PREVIOUS.skip_if_missing("the released programs") {
        return true;
    }
    let Some(source) = PREVIOUS.check_out() else { return false };
    let problems = find_problems(&source)
        .unwrap_or_else(|error| vec![format!("cannot check the programs: {error}")]);
    for problem in &problems {
        say(problem);
    }
    problems.is_empty()
}

fn find_problems(source: &Path) -> io::Result<Vec<String>> {
    let changelog = fs::read_to_string(root().join("CHANGELOG.md"))?;
    let listed = changelog::listed_programs(&changelog, &version(source)?)?;
    let directory = target().join("released-programs");
    // The directory is missing at the first call.
    let _ = fs::remove_dir_all(&directory);

    let mut results = summarise("Rust", rust::check(source, &directory.join("rust"))?)?;
    results.extend(summarise("Python", python::check(source, &directory.join("python"))?)?);
    Ok(compare(&results, &listed))
}

/// The version of the checkout `source`, without the commit that is appended to it.
fn version(source: &Path) -> io::Result<String> {
    let manifest = fs::read_to_string(source.join("Cargo.toml"))?;
    let version = manifest.lines().find_map(|line| line.strip_prefix("version = \""));
    let version = version.and_then(|version| version.split(['+', '"']).next());
    version.map(str::to_owned).ok_or_else(|| io::Error::other("the release has no version"))
}

/// Prints how many programs build, and fails if there are none to check.
fn summarise(language: &str, results: Results) -> io::Result<Results> {
    if results.is_empty() {
        return Err(io::Error::other(format!("found no {language} program in the release")));
    }
    let good = results.values().filter(|errors| errors.is_empty()).count();
    say(&format!("{good} of {} {language} programs of {} build", results.len(), PREVIOUS.commit));
    Ok(results)
}

/// Describes each difference between the programs that are broken and those that are `listed`.
fn compare(results: &Results, listed: &BTreeSet<String>) -> Vec<String> {
    let mut problems = Vec::new();
    for (name, errors) in results {
        if errors.is_empty() && listed.contains(name) {
            problems.push(format!("`{name}` builds: remove it from CHANGELOG.md"));
        } else if !errors.is_empty() && !listed.contains(name) {
            problems.push(format!(
                "`{name}` no longer builds: fix that, or list it beside its upgrade step in CHANGELOG.md\n    {}",
                errors.join("\n    ")
            ));
        }
    }
    for name in listed.iter().filter(|name| !results.contains_key(*name)) {
        problems.push(format!("CHANGELOG.md lists `{name}`, but the release has no such program"));
    }
    problems
}

/// The pages of the manual in the checkout `source`.
fn pages(source: &Path) -> io::Result<Vec<String>> {
    tracked_files(source, &["README.md", "docs/*.md", "crates/*/README.md"])
}

/// The paths in the checkout `source` that match git's `patterns`, in which `*` also matches a slash.
fn tracked_files(source: &Path, patterns: &[&str]) -> io::Result<Vec<String>> {
    let mut git = Command::new("git");
    let output = git.arg("ls-files").args(patterns).current_dir(source).output()?;
    if !output.status.success() {
        return Err(failure("git", &output));
    }
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect())
}

/// The name for a copy of `program`, which is valid for a Rust package and for a Python module.
fn copy_name(program: &str) -> String {
    program.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_").to_lowercase()
}

/// The `code` of the block at `line` of a page, moved down so that an error has the line number of that page.
fn at_its_line(line: usize, code: &str) -> String {
    format!("{}{code}\n", "\n".repeat(line))
}

/// An error for a `tool` that has failed for another reason than a broken program.
fn failure(tool: &str, output: &Output) -> io::Error {
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    io::Error::other(format!("{tool} has failed ({})\n{stdout}{stderr}", output.status))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(listed: &[&str]) -> Vec<String> {
        let results = Results::from([
            ("broken.rs".to_owned(), vec!["no method `strict`".to_owned()]),
            ("good.rs".to_owned(), Vec::new()),
        ]);
        compare(&results, &listed.iter().map(|name| (*name).to_owned()).collect())
    }

    #[test]
    fn a_broken_program_passes_only_if_it_is_listed() {
        assert_eq!(problems(&["broken.rs"]), [""; 0]);
        let expected = "`broken.rs` no longer builds: fix that, or list it beside its upgrade step in CHANGELOG.md\n    \
                        no method `strict`";
        assert_eq!(problems(&[]), [expected]);
    }

    #[test]
    fn a_listed_program_must_exist_and_be_broken() {
        let expected = [
            "`good.rs` builds: remove it from CHANGELOG.md",
            "CHANGELOG.md lists `typo.rs`, but the release has no such program",
        ];
        assert_eq!(problems(&["broken.rs", "good.rs", "typo.rs"]), expected);
    }

    #[test]
    fn finding_no_programs_is_an_error() {
        let error = summarise("Python", Results::new()).unwrap_err();
        assert_eq!(error.to_string(), "found no Python program in the release");
    }
}
