//! `cargo xtask dist`: builds the files of a release for this machine's architecture.

use std::env::consts::{ARCH, OS};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use xtask::{root, say};

use crate::cargo::{cargo_command, command, succeeds, target};

const HELP: &str = "\
Builds the files of a release in target/artifacts: an archive with `quorated` and `quoratectl`, the Python wheel, and
their checksums. It needs Linux, cargo-about, and Python 3.11 or later with venv. It installs maturin from PyPI below
target.

Usage: cargo xtask dist";

const PROGRAMS: [&str; 2] = ["quorated", "quoratectl"];
const LICENSES: [&str; 2] = ["LICENSE-APACHE", "LICENSE-MIT"];

/// The licenses of the dependencies. `pyproject.toml` puts this file into the wheel.
const THIRD_PARTY: &str = "LICENSE-THIRD-PARTY";

const PYTHON_PACKAGE: &str = "crates/quorate-python";

/// The build tool that `pyproject.toml` requires.
const MATURIN: &str = "maturin>=1.9.4,<2";

pub(crate) fn run(options: &[String]) -> ExitCode {
    if !options.is_empty() {
        return crate::print_help(options, HELP);
    }
    let output = target().join("artifacts");
    match build_all(&output) {
        Ok(()) => {
            say(&format!("The archive, the wheel and SHA256SUMS are in {}.", output.display()));
            ExitCode::SUCCESS
        }
        Err(error) => {
            say(&format!("cannot build the release in {}: {error}", output.display()));
            ExitCode::FAILURE
        }
    }
}

fn build_all(output: &Path) -> io::Result<()> {
    // Files of another version must not be published with these.
    if output.exists() {
        fs::remove_dir_all(output)?;
    }
    fs::create_dir_all(output)?;
    // The wheel comes first, so that a missing Python is reported before the long builds.
    write_licenses(PYTHON_PACKAGE, "", &root().join(PYTHON_PACKAGE))?;
    wheel("python3", output)?;
    archive(&programs()?, output)?;
    write_checksums(output)
}

/// Builds the wheel for `interpreter` into `output`.
pub(crate) fn wheel(interpreter: &str, output: &Path) -> io::Result<()> {
    let tools = target().join("python/maturin");
    require(command("python3").args(["-m", "venv"]).arg(&tools))?;
    require(command(tools.join("bin/pip")).args(["install", "--quiet", MATURIN]))?;

    let mut maturin = command(tools.join("bin/maturin"));
    maturin.current_dir(root().join(PYTHON_PACKAGE)).env("CARGO_TARGET_DIR", target());
    maturin.args(["build", "--locked", "--profile=dist", "--interpreter", interpreter]);
    require(maturin.arg("--out").arg(output))
}

/// Builds `quorated` and `quoratectl` with all stores, and returns their directory.
pub(crate) fn programs() -> io::Result<PathBuf> {
    let build =
        ["build", "--locked", "--profile=dist", "--package=quorate-node", "--features=stores"];
    require(cargo_command().args(build))?;
    Ok(target().join("dist"))
}

fn archive(programs: &Path, output: &Path) -> io::Result<()> {
    let name = format!("quorate-{}-{OS}-{ARCH}", env!("CARGO_PKG_VERSION"));
    let folder = output.join(&name);
    fs::create_dir(&folder)?;
    for program in PROGRAMS {
        fs::copy(programs.join(program), folder.join(program))?;
    }
    for license in LICENSES {
        fs::copy(root().join(license), folder.join(license))?;
    }
    write_licenses("crates/quorate-node", "stores", &folder)?;
    let mut tar = command("tar");
    // Unpacked by root, the programs would otherwise belong to whoever has the builder's user ID.
    tar.args(["--owner=0", "--group=0", "-czf", &format!("{name}.tar.gz"), &name]);
    require(tar.current_dir(output))?;
    fs::remove_dir_all(folder)
}

/// Writes the licenses of all that `package` contains with `features` into `folder`.
fn write_licenses(package: &str, features: &str, folder: &Path) -> io::Result<()> {
    let mut about = cargo_command();
    about.args(["about", "generate", "--locked", "--fail", "--config=xtask/licenses/about.toml"]);
    about.args(["--manifest-path", &format!("{package}/Cargo.toml"), "--features", features]);
    about.arg("--output-file").arg(folder.join(THIRD_PARTY)).arg("xtask/licenses/about.hbs");
    require(&mut about).map_err(|_| {
        io::Error::other("cannot collect the licenses; this needs `cargo install --locked cargo-about --features cli`")
    })
}

fn write_checksums(output: &Path) -> io::Result<()> {
    let mut names = Vec::new();
    for entry in fs::read_dir(output)? {
        names.push(entry?.file_name());
    }
    names.sort();
    let checksums = File::create(output.join("SHA256SUMS"))?;
    require(command("sha256sum").args(names).current_dir(output).stdout(checksums))
}

fn require(command: &mut Command) -> io::Result<()> {
    if succeeds(command) {
        return Ok(());
    }
    Err(io::Error::other(format!("{} failed", command.get_program().display())))
}
