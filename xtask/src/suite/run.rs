//! One check: a program with its arguments, its log and its deadline.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use super::{deadline, logs, now, skips};
use crate::cargo::{WITHOUT_PYTHON, cargo_program, remove_own_package, root, say};

/// Several times as long as any check needs on a slow and busy machine.
const DEADLINE: Duration = Duration::from_secs(20 * 60);

/// A program with its arguments.
#[derive(Debug, Clone)]
pub(crate) struct Run {
    pub(crate) name: String,
    program: PathBuf,
    arguments: Vec<String>,
    folder: PathBuf,
    environment: Vec<(String, String)>,
    is_filtered: bool,
    deadline: Duration,
}

/// The result of a program.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) name: String,
    pub(crate) good: bool,
    /// The number of passed tests. A program without tests counts as one.
    pub(crate) passed: usize,
}

impl Run {
    pub(crate) fn new(name: &str, program: PathBuf, arguments: &[&str], folder: &Path) -> Self {
        Self {
            name: name.to_owned(),
            program,
            arguments: arguments.iter().map(|&argument| argument.to_owned()).collect(),
            folder: folder.to_owned(),
            environment: Vec::new(),
            is_filtered: false,
            deadline: DEADLINE,
        }
    }

    /// A call of cargo for `packages`.
    pub(crate) fn cargo(name: &str, arguments: &[&str], packages: &[&str]) -> Self {
        let (command, rest) = arguments.split_at(1);
        Self::new(name, cargo_program().into(), &[command, packages, rest].concat(), root())
    }

    /// A task of this program.
    pub(crate) fn xtask(name: &str, arguments: &[&str]) -> Self {
        Self::new(name, std::env::current_exe().unwrap_or_default(), arguments, root())
    }

    pub(crate) fn named(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }

    /// Adds an environment variable.
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Sets how many tests run at once. With fewer than two, Rust's test runner does not name slow ones.
    pub(crate) fn threads(self, count: usize) -> Self {
        self.with("RUST_TEST_THREADS", &count.max(2).to_string())
    }

    /// Adds arguments that select tests. The run fails if they select none.
    pub(crate) fn filtered(mut self, arguments: &[&str]) -> Self {
        self.is_filtered = true;
        self.arguments.extend(arguments.iter().map(|&argument| argument.to_owned()));
        self
    }

    /// Lets the program use only the CPU time that the others leave.
    pub(crate) fn at_low_priority(mut self) -> Self {
        if cfg!(unix) {
            let program = std::mem::replace(&mut self.program, "nice".into());
            self.arguments.insert(0, program.to_string_lossy().into_owned());
        }
        self
    }

    pub(crate) fn within(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }

    pub(crate) fn program(&self) -> &Path {
        &self.program
    }

    /// The directory in which it runs: that of its package, for a test.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Whether this is a test of the package in the directory `package`.
    pub(crate) fn is_of(&self, package: &str) -> bool {
        self.name.split_once('/').is_some_and(|(own, _)| own == package)
    }

    /// The file with its output.
    pub(crate) fn log(&self) -> PathBuf {
        logs().join(format!("{}.log", self.name.replace(['/', ' '], "-")))
    }

    pub(super) fn run(self) -> Finished {
        let begun = now();
        let status = self.execute();
        let output = fs::read(self.log()).unwrap_or_default();
        let output = String::from_utf8_lossy(&output);
        let problem = self.problem(status, &output);
        if let Some(problem) = &problem {
            say(&format!("\n{output}\n{}: {problem}", self.name));
        }

        let good = problem.is_none();
        let passed = passed(&output).unwrap_or_else(|| usize::from(good));
        let word = if good { "passed" } else { "FAILED" };
        let took = (now() - begun).as_secs_f64();
        say(&format!("  {:<56} {word} {passed:>5} {took:>7.1} s", self.name));
        Finished { name: self.name, good, passed }
    }

    /// Returns `None` if the program was killed at its deadline.
    fn execute(&self) -> io::Result<Option<ExitStatus>> {
        fs::create_dir_all(logs())?;
        let log = File::create(self.log())?;
        let mut command = Command::new(&self.program);
        remove_own_package(&mut command)
            .args(&self.arguments)
            .current_dir(&self.folder)
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .envs(WITHOUT_PYTHON)
            .env("QUORATE_SKIPPED", skips::file())
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        deadline::wait(&mut command.spawn()?, self.deadline)
    }

    /// Why the check has failed, if it has.
    fn problem(&self, status: io::Result<Option<ExitStatus>>, output: &str) -> Option<String> {
        match status {
            Err(error) => Some(format!("cannot run {}: {error}", self.program.display())),
            Ok(None) => {
                let mut text = format!("killed after {} s", self.deadline.as_secs());
                for test in deadline::hanging_tests(output) {
                    text += &format!("\n  still running: {test}");
                }
                Some(text)
            }
            Ok(Some(status)) if !status.success() => Some(status.to_string()),
            // That happens after a rename.
            Ok(Some(_)) if self.is_filtered && passed(output) == Some(0) => {
                Some("the filter selects no test".to_owned())
            }
            Ok(Some(_)) => None,
        }
    }
}

/// Counts the passed tests in the summary lines of Rust's test runner; `None` if there is no such line.
fn passed(output: &str) -> Option<usize> {
    output
        .lines()
        .filter_map(|line| line.strip_prefix("test result: ")?.split_once(" passed"))
        .filter_map(|(before, _)| before.rsplit(' ').next()?.parse::<usize>().ok())
        .reduce(|sum, count| sum + count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_misses_its_deadline_fails_with_the_name_of_its_test() {
        let run = Run::new("it", "it".into(), &[], root());
        let output = "test locks::waits has been running for over 60 seconds\n";
        let problem = run.problem(Ok(None), output).unwrap();
        assert_eq!(problem, "killed after 1200 s\n  still running: locks::waits");
    }

    #[test]
    fn a_filter_must_select_a_test() {
        let run = Run::new("it", "it".into(), &[], root()).filtered(&["locks::"]);
        let problem = |output| run.problem(Ok(Some(ExitStatus::default())), output);
        assert!(problem("test result: ok. 0 passed; 0 failed").is_some());
        assert_eq!(problem("test result: ok. 3 passed; 0 failed"), None);
    }
}
