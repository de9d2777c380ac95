//! Runs test programs in parallel and reports the result and time of each.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

use crate::cargo::{Build, WITHOUT_PYTHON, remove_own_package, say};
use crate::test::{logs, now};

/// A program with its arguments.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) name: String,
    program: PathBuf,
    arguments: Vec<String>,
    folder: PathBuf,
    environment: Vec<(String, String)>,
    is_filtered: bool,
}

/// The result of a program.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) name: String,
    pub(crate) good: bool,
    /// The number of passed tests. A program without tests counts as one.
    pub(crate) passed: usize,
}

/// Builds all programs and tests, or those of one package. Calls `built` with each test program as soon as it
/// exists. Returns whether the build succeeds.
pub(crate) fn build(package: Option<&str>, built: impl FnMut(Run)) -> bool {
    let mut cargo = Build::CHECKED.cargo("build", package);
    crate::rustc::wrap(&mut cargo);
    tests_built_by(cargo, built)
}

fn tests_built_by(mut cargo: Command, built: impl FnMut(Run)) -> bool {
    cargo.args(["--all-targets", "--message-format=json-render-diagnostics"]);
    let Ok(mut cargo) = cargo.stdout(Stdio::piped()).spawn() else { return false };
    let messages =
        cargo.stdout.take().into_iter().flat_map(|output| BufReader::new(output).lines());
    messages.map_while(Result::ok).filter_map(|message| test_program(&message)).for_each(built);
    cargo.wait().is_ok_and(|status| status.success())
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
    let target = if message.contains(r#""kind":["test"]"#) {
        target.to_owned()
    } else {
        format!("{UNIT} of {target}")
    };
    let name = format!("{package}/{target}");
    let run = Run::new(&name, program.into(), &[], folder);
    Some(run.with("CARGO_MANIFEST_DIR", &folder.to_string_lossy()))
}

/// The value of a text field in a line of JSON. It must not have escaped characters.
fn text_field<'a>(json: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = json.split_once(&format!(r#""{name}":""#))?;
    rest.split_once('"').map(|(value, _)| value)
}

/// Runs two of the `waiting` programs at a time, and beside them two `busy` ones. Those get a lower priority, so that
/// they use only the CPU time that real servers and timers leave.
pub(crate) fn run(waiting: Vec<Run>, busy: Vec<Run>) -> Vec<Finished> {
    let busy = busy.into_iter().map(Run::at_low_priority).collect();
    let queues = [waiting, busy].map(|runs: Vec<Run>| Mutex::new(runs.into_iter()));
    let work = |queue: &Mutex<std::vec::IntoIter<Run>>| {
        let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
        std::iter::from_fn(next).map(Run::run).collect::<Vec<_>>()
    };
    std::thread::scope(|scope| {
        let workers = [0, 0, 1, 1].map(|index| &queues[index]).map(|it| scope.spawn(|| work(it)));
        let results = workers.into_iter().map(|worker| worker.join());
        results.flat_map(|it| it.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}

/// Empties the list of skipped tests.
pub(crate) fn forget_skipped() {
    // The file is missing if the previous run skipped no test.
    let _ = fs::remove_file(logs().join(SKIPPED));
}

/// Reports that `what` was skipped, in the output and in the summary.
pub(crate) fn skip(what: &str, why: &str) {
    let line = format!("SKIPPED {what}: {why}");
    say(&line);
    // The summary is optional.
    let _ = fs::create_dir_all(logs());
    let file = File::options().create(true).append(true).open(logs().join(SKIPPED));
    let _ = file.and_then(|mut file| writeln!(file, "{line}"));
}

/// The tests that were skipped because this machine lacks something they need.
pub(crate) fn skipped() -> Vec<String> {
    let text = fs::read_to_string(logs().join(SKIPPED)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

const SKIPPED: &str = "skipped";

const UNIT: &str = "unit tests";

impl Run {
    pub(crate) fn new(name: &str, program: PathBuf, arguments: &[&str], folder: &Path) -> Self {
        let arguments = arguments.iter().map(|&argument| argument.to_owned()).collect();
        let (name, folder) = (name.to_owned(), folder.to_owned());
        Self { name, program, arguments, folder, environment: Vec::new(), is_filtered: false }
    }

    /// Adds an environment variable.
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds arguments that select tests. The run fails if they select none.
    pub(crate) fn filtered(mut self, arguments: &[&str]) -> Self {
        self.is_filtered = true;
        self.arguments.extend(arguments.iter().map(|&argument| argument.to_owned()));
        self
    }

    fn at_low_priority(mut self) -> Self {
        if cfg!(unix) {
            let program = std::mem::replace(&mut self.program, "nice".into());
            self.arguments.insert(0, program.to_string_lossy().into_owned());
        }
        self
    }

    pub(crate) fn program(&self) -> &Path {
        &self.program
    }

    /// The directory in which it runs: that of its package, for a test.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(crate) fn is_unit_test(&self) -> bool {
        self.name.contains(UNIT)
    }

    /// Whether this is a test of the package in the directory `package`.
    pub(crate) fn is_of(&self, package: &str) -> bool {
        self.name.split_once('/').is_some_and(|(own, _)| own == package)
    }

    /// The file with its output.
    pub(crate) fn log(&self) -> PathBuf {
        logs().join(format!("{}.log", self.name.replace(['/', ' '], "-")))
    }

    pub(crate) fn run(self) -> Finished {
        let (begun, log) = (now(), self.log());
        let good = self.succeeds(&log).unwrap_or_else(|error| {
            say(&format!("{}: {error}", self.program.display()));
            false
        });
        let text = fs::read(&log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        // After a rename, a filter could match nothing.
        let good = good && (!self.is_filtered || passed(&text, good) > 0);
        if !good {
            say(&format!("\n{text}"));
        }
        let (word, passed) = (if good { "passed" } else { "FAILED" }, passed(&text, good));
        let took = (now() - begun).as_secs_f64();
        say(&format!("  {:<56} {word} {passed:>5} {took:>7.1} s", self.name));
        Finished { name: self.name, good, passed }
    }

    fn succeeds(&self, log: &Path) -> io::Result<bool> {
        fs::create_dir_all(logs())?;
        let file = File::create(log)?;
        let mut command = Command::new(&self.program);
        remove_own_package(&mut command)
            .args(&self.arguments)
            .current_dir(&self.folder)
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .envs(WITHOUT_PYTHON)
            .env("QUORATE_SKIPPED", logs().join(SKIPPED))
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
        let mut names = Vec::new();
        assert!(tests_built_by(cargo, |run| names.push(run.name)));
        fs::remove_dir_all(folder.parent().unwrap()).unwrap();
        assert_eq!(names, ["gated/it"]);
    }
}
