//! `cargo xtask python`: checks the Python package.

use std::env::consts::{DLL_EXTENSION, DLL_PREFIX};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{fs, io};

use xtask::{root, say};

use crate::cargo::{command, succeeds, target};
use crate::skips::skip;
use crate::{dist, external};

const HELP: &str = "\
Tests the Python package. It needs neither pip nor a network.

Usage: cargo xtask python [--wheel]

  --wheel   Build a wheel and install it into a new environment, with tools from PyPI. Run the tests at their full
            size and stubtest there. Free-threaded Python is checked, too, if it is installed";

const PACKAGE: &str = "crates/quorate-python";

pub(crate) fn run(options: &[String]) -> ExitCode {
    let words: Vec<&str> = options.iter().map(String::as_str).collect();
    let good = match words[..] {
        [] | ["--built"] => in_place(),
        ["--wheel"] => wheels(),
        _ => return crate::print_help(options, HELP),
    };
    ExitCode::from(u8::from(!good))
}

/// Reports a skip and returns `true` if this machine can't run the package.
fn skip_without_python() -> bool {
    let is_recent = ["-c", "import sys; sys.exit(sys.version_info < (3, 11))"];
    let is_missing = !cfg!(unix) || !works("python3", &is_recent);
    if is_missing {
        skip("the Python package", "it needs Unix, and `python3` in version 3.11 or later");
    }
    is_missing
}

/// Tests a copy of the package with the library of the workspace's build.
pub(crate) fn in_place() -> bool {
    skip_without_python()
        || built_copy().is_some_and(|folder| tests(command("python3").env("PYTHONPATH", folder)))
}

/// Builds that copy, and returns the directory from which Python imports it.
pub(crate) fn built_copy() -> Option<PathBuf> {
    // With a test, the dependencies have the same features as in the other tests of this build.
    if !succeeds(&mut external::cargo(&["build", "--lib", "--test=it"])) {
        return None;
    }
    let folder = target().join("python/path");
    if let Err(error) = assemble(&folder.join("quorate")) {
        say(&format!("cannot copy the package to {}: {error}", folder.display()));
        return None;
    }
    Some(folder)
}

fn assemble(folder: &Path) -> io::Result<()> {
    // The directory is missing at the first call.
    let _ = fs::remove_dir_all(folder);
    copy_modules(&root().join(PACKAGE).join("python/quorate"), folder)?;
    let library = target().join(format!("debug/{DLL_PREFIX}quorate_python.{DLL_EXTENSION}"));
    fs::copy(library, folder.join("_native.so")).map(drop)
}

fn copy_modules(source: &Path, destination: &Path) -> io::Result<()> {
    fs::create_dir_all(destination)?;
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        let path = entry.path();
        let copy = destination.join(entry.file_name());
        if path.is_dir() {
            copy_modules(&path, &copy)?;
        } else if path.extension().is_some_and(|extension| extension == "py") {
            fs::copy(path, copy)?;
        }
    }
    Ok(())
}

fn tests(python: &mut Command) -> bool {
    succeeds(python.arg("-B").arg(root().join(PACKAGE).join("tests/run.py")))
}

/// Tests the wheels for the default and the free-threaded Python.
pub(crate) fn wheels() -> bool {
    if skip_without_python() {
        return true;
    }
    let names = ["python3.15t", "python3.14t"];
    let free_threaded = names.into_iter().find(|python| works(python, &["--version"]));
    if free_threaded.is_none() {
        skip("free-threaded Python", "python3.14t is not installed");
    }
    wheel("python3") && free_threaded.is_none_or(wheel)
}

/// Builds, installs and tests the wheel for `interpreter`.
fn wheel(interpreter: &str) -> bool {
    let folder = target().join("python").join(interpreter);
    let requirements = root().join(PACKAGE).join("tests/requirements.txt");
    install_wheel(interpreter, &folder, &requirements).is_some_and(|python| {
        run_module(&folder, &["pip", "install", "--quiet", "mypy"])
            && run_module(&folder, &["mypy.stubtest", "quorate._native"])
            && tests(command(python).env("QUORATE_FULL_SIZE", "1"))
    })
}

/// Makes `folder` a new environment with the wheel and the `requirements`, and returns its interpreter.
pub(crate) fn install_wheel(
    interpreter: &str,
    folder: &Path,
    requirements: &Path,
) -> Option<PathBuf> {
    // The directory is missing at the first call.
    let _ = fs::remove_dir_all(folder);
    let requirements = format!("--requirement={}", requirements.display());
    let is_installed = succeeds(Command::new(interpreter).args(["-m", "venv"]).arg(folder))
        && run_module(folder, &["pip", "install", "--quiet", &requirements])
        && dist::wheel(interpreter, &folder.join("wheels")).is_ok()
        && run_module(
            folder,
            &["pip", "install", "--no-index", "--find-links=wheels", "quorate-ha"],
        );
    is_installed.then(|| folder.join("bin/python"))
}

fn run_module(environment: &Path, arguments: &[&str]) -> bool {
    let mut python = command(environment.join("bin/python"));
    succeeds(python.arg("-m").args(arguments).current_dir(environment))
}

fn works(program: &str, arguments: &[&str]) -> bool {
    Command::new(program).args(arguments).output().is_ok_and(|output| output.status.success())
}
