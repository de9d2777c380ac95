//! Calls cargo, and the programs that cargo builds.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;

use xtask::{now, root, say};

/// A `--package` option for each library in the workspace at `source`.
pub(crate) fn libraries(source: &Path) -> Vec<String> {
    let crates = std::fs::read_dir(source.join("crates")).into_iter().flatten().flatten();
    let crates = crates.filter(|folder| is_library(&folder.path()));
    let mut options: Vec<String> =
        crates.map(|folder| format!("--package={}", folder.file_name().display())).collect();
    options.sort();
    options
}

/// Whether the crate in `folder` is a library for Rust programs.
pub(crate) fn is_library(folder: &Path) -> bool {
    folder.join("src/lib.rs").is_file() && !folder.join("pyproject.toml").exists()
}

/// The build directory, found from the path of this program.
pub(crate) fn target() -> PathBuf {
    let own = std::env::current_exe().unwrap_or_default();
    own.ancestors().nth(2).map_or_else(|| root().join("target"), Path::to_owned)
}

/// Runs cargo in the root of the workspace. Returns whether it succeeds.
pub(crate) fn cargo(arguments: &[&str]) -> bool {
    succeeds(cargo_command().args(arguments))
}

/// A call of cargo in the root of the workspace.
pub(crate) fn cargo_command() -> Command {
    let mut cargo = command(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(root()).envs(WITHOUT_PYTHON);
    cargo
}

/// A call of the program in `xtask/rules`.
pub(crate) fn rules() -> Command {
    let mut cargo = cargo_command();
    cargo.args(["run", "--quiet", "--package=xtask-rules"]);
    cargo
}

/// Whether nextest is installed. If not, it prints how to get it.
pub(crate) fn has_nextest() -> bool {
    let version = cargo_command().args(["nextest", "--version"]).output();
    let is_installed = version.is_ok_and(|output| output.status.success());
    if !is_installed {
        say("these tests need nextest: run `cargo install --locked cargo-nextest`");
    }
    is_installed
}

/// Builds the Python package for the stable ABI, so that no interpreter is needed.
const WITHOUT_PYTHON: [(&str, &str); 2] =
    [("PYO3_NO_PYTHON", "1"), ("PYO3_BUILD_EXTENSION_MODULE", "1")];

/// A call of `program`, which adds the tests that it skips to the [list](skipped_list).
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env(SKIPPED, skipped_list());
    for name in OWN_PACKAGE {
        command.env_remove(name);
    }
    command
}

/// The file that lists the skipped checks.
pub(crate) fn skipped_list() -> PathBuf {
    std::env::var_os(SKIPPED).map_or_else(|| target().join("skipped"), PathBuf::from)
}

/// The variable that names that file.
pub(crate) const SKIPPED: &str = "QUORATE_SKIPPED";

/// The variables with which `cargo run` describes this program. The build script of `ring` runs again when they
/// change. After a call of cargo without xtask, most crates would then be built again, which takes minutes.
const OWN_PACKAGE: &[&str] = &[
    "CARGO_MANIFEST_DIR",
    "CARGO_MANIFEST_LINKS",
    "CARGO_PKG_NAME",
    "CARGO_PKG_VERSION_MAJOR",
    "CARGO_PKG_VERSION_MINOR",
    "CARGO_PKG_VERSION_PATCH",
    "CARGO_PKG_VERSION_PRE",
];

/// Whether `program` is on the `PATH`, and tells its version.
pub(crate) fn is_installed(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok_and(|output| output.status.success())
}

/// Prints and runs `command`. Returns whether it succeeds.
pub(crate) fn succeeds(command: &mut Command) -> bool {
    let program = Path::new(command.get_program()).file_name().unwrap_or_default();
    let words = std::iter::once(program).chain(command.get_args()).map(OsStr::to_string_lossy);
    say(&format!("$ {}", words.collect::<Vec<_>>().join(" ")));
    exit_code(command) == ExitCode::SUCCESS
}

/// Runs `command` and returns its exit code.
pub(crate) fn exit_code(command: &mut Command) -> ExitCode {
    let status = command.status();
    if let Err(error) = &status {
        say(&format!("cannot run {}: {error}", command.get_program().display()));
    }
    let code = status.ok().and_then(|status| status.code());
    code.and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from)
}

/// Runs `command`. Returns `None` if it had to be killed after `limit`.
#[expect(clippy::disallowed_methods, reason = "a pause between two checks, not a fixed wait")]
pub(crate) fn status_within(
    command: &mut Command,
    limit: Duration,
) -> io::Result<Option<ExitStatus>> {
    let mut child = command.spawn()?;
    let deadline = now() + limit;
    while now() < deadline {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    child.kill()?;
    child.wait()?;
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargo_does_not_see_the_package_of_this_program() {
        let command = cargo_command();
        let removed: Vec<_> = command.get_envs().filter(|(_, value)| value.is_none()).collect();
        assert!(removed.contains(&(OsStr::new("CARGO_PKG_NAME"), None)), "{removed:?}");
    }
}
