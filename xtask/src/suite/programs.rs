//! Builds the test programs, and finds them in cargo's output.

use std::io::{BufRead as _, BufReader};
use std::num::NonZero;
use std::path::Path;
use std::process::{Command, Stdio};

use super::Run;

/// The tests of these packages mostly wait for real sockets, timers and processes.
const REAL_TIME: &[&str] = &[
    "tests",
    "quorate",
    "quorate-client",
    "quorate-etcd",
    "quorate-kubernetes",
    "quorate-postgres",
    "quorate-tokio",
];

/// How many tests that mostly wait run at once, however many cores there are.
const WAITING_THREADS: usize = 10;

const UNIT: &str = "unit tests";

/// Runs the `cargo build` in `cargo` for all targets. Returns the test programs, or `None` if the build
/// fails.
pub(crate) fn build_tests(mut cargo: Command) -> Option<Vec<Run>> {
    crate::rustc::wrap(&mut cargo);
    cargo.args(["--all-targets", "--message-format=json-render-diagnostics"]);
    let mut cargo = cargo.stdout(Stdio::piped()).spawn().ok()?;
    let output = cargo.stdout.take().into_iter().flat_map(|output| BufReader::new(output).lines());
    let mut tests: Vec<Run> =
        output.map_while(Result::ok).filter_map(|message| test_program(&message)).collect();
    tests.sort_by(|one, other| one.name.cmp(&other.name));
    cargo.wait().is_ok_and(|status| status.success()).then_some(tests)
}

impl Run {
    pub(crate) fn is_unit_test(&self) -> bool {
        self.name.contains(UNIT)
    }

    /// Whether this test program waits for real sockets, timers or processes.
    pub(crate) fn mostly_waits(&self) -> bool {
        REAL_TIME.iter().any(|package| self.is_of(package))
    }
}

/// The test program in a message of cargo, if there is one.
fn test_program(message: &str) -> Option<Run> {
    // `test` occurs twice: this one belongs to the profile, the other to the target.
    if !message.contains(r#""test":true},"features""#) {
        return None;
    }
    let program = text_field(message, "executable")?;
    let folder = Path::new(text_field(message, "manifest_path")?).parent()?;
    let package = folder.file_name()?.to_string_lossy();
    // The first `name` in the message is that of the target.
    let target = text_field(message, "name")?;
    let name = if message.contains(r#""kind":["test"]"#) {
        format!("{package}/{target}")
    } else {
        format!("{package}/{UNIT} of {target}")
    };
    let run = Run::new(&name, program.into(), &[], folder);
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let threads = if run.mostly_waits() { WAITING_THREADS } else { cores };
    Some(run.threads(threads).with("CARGO_MANIFEST_DIR", &folder.to_string_lossy()))
}

/// The value of a text field in a line of JSON. It must not have escaped characters.
fn text_field<'a>(json: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = json.split_once(&format!(r#""{name}":""#))?;
    rest.split_once('"').map(|(value, _)| value)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::cargo::Build;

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
        // This test program cannot act as the wrapper of rustc.
        cargo.env("RUSTC_WRAPPER", "");
        let names: Vec<String> =
            build_tests(cargo).unwrap().into_iter().map(|it| it.name).collect();
        fs::remove_dir_all(folder.parent().unwrap()).unwrap();
        assert_eq!(names, ["gated/it"]);
    }
}
