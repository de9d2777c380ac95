//! Checks the types of a release's Python programs against the current package.

use std::path::Path;
use std::{fs, io};

use super::{Results, at_its_line, copy_name, failure, pages, tracked_files};
use crate::cargo::is_installed;
use crate::example_programs::numbered_blocks;
use crate::lint::mypy_command;

/// The manual leaves out annotations and casts, and an ignored error may be gone. mypy still checks the body of each function.
const LENIENCE: &str =
    "# mypy: disable-error-code=\"no-untyped-def,no-untyped-call,no-any-return,unused-ignore\"\n";

/// Copies the programs of the checkout `source` to `directory`, and runs mypy on them.
pub(super) fn check(source: &Path, directory: &Path) -> io::Result<Results> {
    if !is_installed("mypy") {
        return Err(io::Error::other("mypy is not installed: `pip install mypy`"));
    }
    fs::create_dir_all(directory)?;
    let mut mypy = mypy_command();
    let mut names = Vec::new();
    for (name, code) in programs(source)? {
        let file = directory.join(copy_name(&name) + ".py");
        fs::write(&file, code + LENIENCE)?;
        mypy.arg(file);
        names.push(name);
    }
    let output = mypy.arg("--no-color-output").output()?;
    let results = assign_errors(&names, &String::from_utf8_lossy(&output.stdout));
    results
        .filter(|results| output.status.success() == results.values().all(Vec::is_empty))
        .ok_or_else(|| failure("mypy", &output))
}

/// The name and the code of each program.
fn programs(source: &Path) -> io::Result<Vec<(String, String)>> {
    let mut programs = Vec::new();
    for page in pages(source)? {
        let text = fs::read_to_string(source.join(&page))?;
        for (line, kind, code) in numbered_blocks(&text) {
            if kind == "python" {
                programs.push((format!("{page}:{line}"), at_its_line(line, code)));
            }
        }
    }
    for path in tracked_files(source, &["examples/*.py"])? {
        let code = fs::read_to_string(source.join(&path))?;
        programs.push((path, code));
    }
    Ok(programs)
}

/// Assigns the errors in mypy's `report` to the programs. Returns `None` if one belongs to no program, or has ended the
/// check early.
fn assign_errors(names: &[String], report: &str) -> Option<Results> {
    if report.contains("errors prevented further checking") {
        return None;
    }
    let mut results: Results = names.iter().map(|name| (name.clone(), Vec::new())).collect();
    for line in report.lines().filter(|line| line.contains(": error: ")) {
        let (file, _) = line.split_once(".py:")?;
        let name = names.iter().find(|name| Path::new(file).ends_with(copy_name(name)))?;
        results.get_mut(name)?.push(line.to_owned());
    }
    Some(results)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assign(report: &str) -> Option<Results> {
        assign_errors(&["a.md:1".to_owned(), "a.md:12".to_owned()], report)
    }

    #[test]
    fn an_error_belongs_to_the_program_in_whose_copy_it_is() {
        let error = "copies/a_md_12.py:14: error: \"Node\" has no attribute \"ttl\"";
        let results = assign(&format!("{error}\ncopies/a_md_1.py:3: note: See\nFound 1 error"));
        let results = results.unwrap();
        assert_eq!(results["a.md:1"], [""; 0]);
        assert_eq!(results["a.md:12"], [error]);
    }

    #[test]
    fn an_error_in_the_package_or_an_unfinished_check_gives_no_results() {
        assert_eq!(assign("quorate/_keys.py:3: error: Name \"x\" is not defined"), None);
        let unfinished = "a_md_1.py:2: error: Invalid syntax\n\
                          Found 1 error in 1 file (errors prevented further checking)";
        assert_eq!(assign(unfinished), None);
    }
}
