//! Runs test programs in parallel and reports the result and time of each.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

use crate::cargo::{Build, remove_own_package, say};
use crate::test::now;

/// A program with its arguments.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) name: String,
    program: PathBuf,
    arguments: Vec<String>,
    folder: PathBuf,
    environment: Vec<(String, String)>,
}

/// The result of a program.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) name: String,
    pub(crate) good: bool,
    /// The number of passed tests. A program without tests counts as one.
    pub(crate) passed: usize,
}

/// Builds all programs and tests, or those of one package. Returns the tests, or `None` if the build fails.
pub(crate) fn build(build: &Build, package: Option<&str>) -> Option<Vec<Run>> {
    tests_built_by(build.cargo("build", package))
}

/// Runs a `cargo build` for all targets, and returns the tests among them.
fn tests_built_by(mut cargo: Command) -> Option<Vec<Run>> {
    cargo.args(["--all-targets", "--message-format=json-render-diagnostics"]);
    let output = cargo.stderr(Stdio::inherit()).output().ok()?;
    let messages = String::from_utf8_lossy(&output.stdout);
    output.status.success().then(|| messages.lines().filter_map(test_program).collect())
}

/// The test program in a message of cargo, if there is one.
fn test_program(message: &str) -> Option<Run> {
    // `test` occurs twice: this one belongs to the profile, the other to the target.
    let is_test = message.contains(r#""test":true},"features""#);
    let program = text_field(message, "executable").filter(|_| is_test)?;
    let folder = Path::new(text_field(message, "manifest_path")?).parent()?;
    let package = folder.file_name()?.to_string_lossy();
    // The first `name` in the message is that of the target.
    let target = text_field(message, "name")?;
    let name = format!("{package}/{target}");
    let run = Run::new(&name, program.into(), &[], folder);
    Some(run.with("CARGO_MANIFEST_DIR", &folder.to_string_lossy()))
}

/// The value of a text field in a line of JSON. It must not have escaped characters.
fn text_field<'a>(json: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = json.split_once(&format!(r#""{name}":""#))?;
    rest.split_once('"').map(|(value, _)| value)
}

/// Runs all `lanes` in parallel, and the programs of each lane in order.
pub(crate) fn run(lanes: Vec<Vec<Run>>, logs: &Path) -> Vec<Finished> {
    if let Err(error) = fs::create_dir_all(logs) {
        say(&format!("{}: {error}", logs.display()));
        return Vec::new();
    }
    // The file is missing if the previous run skipped no test.
    let _ = fs::remove_file(logs.join(SKIPPED));
    let finished = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for lane in lanes {
            let finished = &finished;
            scope.spawn(move || {
                for run in lane {
                    let one = run.run(logs);
                    finished.lock().unwrap_or_else(PoisonError::into_inner).push(one);
                }
            });
        }
    });
    finished.into_inner().unwrap_or_else(PoisonError::into_inner)
}

/// The tests that were skipped because this machine lacks something they need.
pub(crate) fn skipped(logs: &Path) -> Vec<String> {
    let text = fs::read_to_string(logs.join(SKIPPED)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

const SKIPPED: &str = "skipped";

impl Run {
    pub(crate) fn new(name: &str, program: PathBuf, arguments: &[&str], folder: &Path) -> Self {
        let arguments = arguments.iter().map(|&argument| argument.to_owned()).collect();
        let (name, folder) = (name.to_owned(), folder.to_owned());
        Self { name, program, arguments, folder, environment: Vec::new() }
    }

    /// Adds an environment variable.
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Whether it runs the program with the file name `program`.
    pub(crate) fn runs(&self, program: &str) -> bool {
        self.program.ends_with(program)
    }

    /// Whether this is a test of the package in the directory `package`.
    pub(crate) fn is_of(&self, package: &str) -> bool {
        self.name.split_once('/').is_some_and(|(own, _)| own == package)
    }

    fn run(self, logs: &Path) -> Finished {
        let begun = now();
        let log = logs.join(format!("{}.log", self.name.replace(['/', ' '], "-")));
        let good = self.succeeds(&log, logs).unwrap_or_else(|error| {
            say(&format!("{}: {error}", self.program.display()));
            false
        });
        let text = fs::read(&log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        if !good {
            say(&format!("\n{text}"));
        }
        let (word, passed) = (if good { "passed" } else { "FAILED" }, passed(&text, good));
        let took = (now() - begun).as_secs_f64();
        say(&format!("  {:<34} {word} {passed:>5} {took:>7.1} s", self.name));
        Finished { name: self.name, good, passed }
    }

    fn succeeds(&self, log: &Path, logs: &Path) -> io::Result<bool> {
        let file = File::create(log)?;
        let mut command = Command::new(&self.program);
        remove_own_package(&mut command)
            .args(&self.arguments)
            .current_dir(&self.folder)
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .env("QUORATE_SKIPPED", logs.join(SKIPPED))
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file);
        Ok(command.status()?.success())
    }
}

/// Counts passed tests from the summary lines of Rust's test runner.
fn passed(text: &str, good: bool) -> usize {
    let results: Vec<usize> = text
        .lines()
        .filter_map(|line| line.strip_prefix("test result: ")?.split_once(" passed"))
        .filter_map(|(before, _)| before.rsplit(' ').next()?.parse().ok())
        .collect();
    if results.is_empty() { usize::from(good) } else { results.iter().sum() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tests_of_one_package_include_those_that_need_a_feature() {
        let folder =
            std::env::temp_dir().join(format!("xtask-{}", std::process::id())).join("gated");
        let manifest = "[workspace]\n[package]\nname = 'gated'\nedition = '2024'\n[features]\nextra = []\n\
                        [[test]]\nname = 'it'\npath = 'it.rs'\nrequired-features = ['extra']\n";
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("Cargo.toml"), manifest).unwrap();
        fs::write(folder.join("it.rs"), "").unwrap();
        let mut cargo = Build::CHECKED.cargo("build", Some("--package=gated"));
        cargo.current_dir(&folder).env("CARGO_TARGET_DIR", folder.join("target"));
        let names: Vec<String> =
            tests_built_by(cargo).unwrap().into_iter().map(|run| run.name).collect();
        fs::remove_dir_all(folder.parent().unwrap()).unwrap();
        assert_eq!(names, ["gated/it"]);
    }
}
