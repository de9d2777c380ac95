//! Calls cargo, and the programs that cargo builds.

use std::ffi::OsStr;
use std::io::{ErrorKind, Write as _, stdout};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

/// The packages that need no other project's server or interpreter. Every call uses the same list. Otherwise
/// cargo would choose other features for shared dependencies and build them again.
const CORE: &[&str] = &[
    "--workspace",
    "--exclude=quorate-etcd",
    "--exclude=quorate-examples",
    "--exclude=quorate-kubernetes",
    "--exclude=quorate-postgres",
    "--exclude=quorate-python",
    "--exclude=simulator-examples",
    "--features=quorate-sim/axum",
    SEEDED_TOKIO,
];

/// Lets the simulator seed tokio's random choices, without which a simulated service may not replay. The alias `xtask`
/// has the same option, because cargo would otherwise replace this program while it runs.
const SEEDED_TOKIO: &str = "--config=build.rustflags=['--cfg=tokio_unstable']";

/// The other packages, apart from the examples, and the features that need large dependencies.
const EXTERNAL: &[&str] = &[
    "--profile=external",
    "--package=quorate-etcd",
    "--package=quorate-kubernetes",
    "--package=quorate-membership",
    "--package=quorate-node",
    "--package=quorate-postgres",
    "--package=quorate-python",
    "--package=quorate-tests",
    "--package=quorate-tokio",
    "--features=quorate-membership/srv,quorate-node/srv,quorate-node/stores,quorate-tests/external",
];

/// A build of the project with its own directory below `target`.
#[derive(Debug)]
pub(crate) struct Build {
    /// The directory below `target`. Its last part is the profile.
    folder: &'static str,
    packages: &'static [&'static str],
    environment: &'static [(&'static str, &'static str)],
}

impl Build {
    /// With overflow checks and debug assertions.
    pub(crate) const CHECKED: Self = Self { folder: "debug", packages: CORE, environment: &[] };

    /// For the tests with other projects' servers, and for Python. It has no simulator, so it is not optimised.
    pub(crate) const EXTERNAL: Self =
        Self { folder: "external", packages: EXTERNAL, environment: &[] };

    /// Without overflow checks and debug assertions, as in a release. Seeded bugs must violate an
    /// invariant here.
    pub(crate) const UNCHECKED: Self = Self {
        folder: "unchecked/debug",
        packages: CORE,
        environment: &[
            ("CARGO_PROFILE_DEV_DEBUG_ASSERTIONS", "false"),
            ("CARGO_PROFILE_DEV_OVERFLOW_CHECKS", "false"),
        ],
    };

    /// Builds `program`, runs it in the current directory, and returns its exit code.
    pub(crate) fn run(&self, program: &str, arguments: &[impl AsRef<OsStr>]) -> ExitCode {
        if !self.build(&["--quiet", "--bin", program]) {
            return ExitCode::FAILURE;
        }
        exit_code(Command::new(self.program(program)).args(arguments))
    }

    /// Calls `cargo build` for this build.
    pub(crate) fn build(&self, options: &[&str]) -> bool {
        succeeds(self.cargo("build", None).args(options))
    }

    /// Builds and runs `program`. Returns its output if it succeeds.
    pub(crate) fn output(&self, program: &str, arguments: &[&str]) -> Option<String> {
        if !self.build(&["--quiet", "--bin", program]) {
            return None;
        }
        let mut command = Command::new(self.program(program));
        let output = command.args(arguments).stderr(Stdio::inherit()).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// The options of cargo that select the packages and features of this build.
    pub(crate) const fn packages(&self) -> &'static [&'static str] {
        self.packages
    }

    /// The path of the built `program`.
    pub(crate) fn program(&self, program: &str) -> PathBuf {
        target().join(self.folder).join(program)
    }

    /// A call of cargo in this build, for one package (`--package=NAME`) or all of them. A single package
    /// gets all its features, because no other package is there to enable them.
    pub(crate) fn cargo(&self, command: &str, package: Option<&str>) -> Command {
        let mut cargo = cargo_command();
        let packages = package.as_ref().map_or(self.packages, std::slice::from_ref);
        cargo.arg(command).args(packages).envs(self.environment.iter().copied());
        if package.is_some() {
            cargo.args(["--all-features", SEEDED_TOKIO]);
        }
        if let Some((folder, _)) = self.folder.split_once('/') {
            cargo.env("CARGO_TARGET_DIR", target().join(folder));
        }
        cargo
    }
}

/// The root of the workspace.
pub(crate) fn root() -> &'static Path {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    own.parent().unwrap_or(own)
}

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

/// The path of cargo.
pub(crate) fn cargo_program() -> std::ffi::OsString {
    std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into())
}

/// A call of cargo in the root of the workspace.
pub(crate) fn cargo_command() -> Command {
    let mut command = Command::new(cargo_program());
    remove_own_package(&mut command).current_dir(root()).envs(WITHOUT_PYTHON);
    command
}

/// A call of cargo that builds `quorated` and `quoratectl` with the features and the profile of a release, in
/// `folder`. It leaves out only the optimisation, which would take three quarters of the time.
pub(crate) fn build_programs_unoptimised(folder: &Path) -> Command {
    build_unoptimised(folder, &["--package=quorate-node"])
}

/// As [`build_programs_unoptimised`], for the `targets` of any package.
pub(crate) fn build_unoptimised(folder: &Path, targets: &[&str]) -> Command {
    let mut cargo = cargo_command();
    cargo
        .args(["build", "--quiet", "--release"])
        .args(targets)
        .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
        .env("CARGO_PROFILE_RELEASE_LTO", "off")
        .env("CARGO_PROFILE_RELEASE_DEBUG", "false")
        .env("CARGO_TARGET_DIR", folder);
    cargo
}

/// Builds the Python package for the stable ABI, so that no interpreter is needed.
pub(crate) const WITHOUT_PYTHON: [(&str, &str); 2] =
    [("PYO3_NO_PYTHON", "1"), ("PYO3_BUILD_EXTENSION_MODULE", "1")];

/// Removes the variables with which `cargo run` describes this program. The build script of `ring` runs again when
/// they change. After a call of cargo without xtask, most crates would then be built again, which takes minutes.
pub(crate) fn remove_own_package(command: &mut Command) -> &mut Command {
    OWN_PACKAGE.iter().fold(command, |command, name| command.env_remove(name))
}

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
    command.status().is_ok_and(|status| status.success())
}

/// Runs `command` and returns its exit code.
pub(crate) fn exit_code(command: &mut Command) -> ExitCode {
    let code = command.status().ok().and_then(|status| status.code());
    code.and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from)
}

/// Prints a line.
///
/// # Panics
///
/// If standard output fails, except for a closed pipe, as with `head`.
pub(crate) fn say(line: &str) {
    if let Err(error) = writeln!(stdout(), "{line}") {
        assert_eq!(error.kind(), ErrorKind::BrokenPipe, "standard output: {error}");
    }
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
