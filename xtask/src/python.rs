//! `cargo xtask python`: checks the Python package.

use std::env::consts::{DLL_EXTENSION, DLL_PREFIX};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{fs, io};

use crate::cargo::{Build, WITHOUT_PYTHON, cargo, root, say, succeeds, target};
use crate::suite::skip;

const HELP: &str = "\
Tests the Python package. It needs neither pip nor a network.

Usage: cargo xtask python [--built | --wheel]

  --built   Use the library as it was last built
  --wheel   Build a wheel and install it into a new environment, with tools from PyPI. Run the tests at their full
            size, stubtest and the benchmark there. Free-threaded Python is checked, too, if it is installed";

const PACKAGE: &str = "crates/quorate-python";

/// What the examples in the manual need. `.ci/run` installs them, too.
const EXAMPLE_PACKAGES: &[&str] = &["fastapi", "gunicorn", "pytest", "pytest-asyncio", "uvicorn"];

pub(crate) fn run(options: &[String]) -> ExitCode {
    let words: Vec<&str> = options.iter().map(String::as_str).collect();
    if !matches!(words[..], [] | ["--built" | "--wheel"]) {
        return crate::print_help(options, HELP);
    }
    let is_recent = ["-c", "import sys; sys.exit(sys.version_info < (3, 11))"];
    if !cfg!(unix) || !works("python3", &is_recent) {
        skip("the Python package", "it needs Unix, and `python3` in version 3.11 or later");
        return ExitCode::SUCCESS;
    }
    let good = match words[..] {
        ["--wheel"] => wheels(),
        ["--built"] => in_place(),
        _ => Build::EXTERNAL.build(&["--lib", "--bins"]) && in_place(),
    };
    ExitCode::from(u8::from(!good))
}

/// Tests a copy of the package with the library of the workspace's build.
fn in_place() -> bool {
    let folder = target().join("python/path");
    if let Err(error) = assemble(&folder.join("quorate")) {
        say(&format!("cannot copy the package to {}: {error}", folder.display()));
        return false;
    }
    tests(Command::new("python3").env("PYTHONPATH", folder))
}

fn assemble(folder: &Path) -> io::Result<()> {
    // The directory is missing at the first call.
    let _ = fs::remove_dir_all(folder);
    fs::create_dir_all(folder)?;
    for entry in fs::read_dir(root().join(PACKAGE).join("python/quorate"))? {
        let entry = entry?;
        if entry.path().extension().is_some_and(|extension| extension == "py") {
            fs::copy(entry.path(), folder.join(entry.file_name()))?;
        }
    }
    let library = Build::EXTERNAL.program(&format!("{DLL_PREFIX}quorate_python.{DLL_EXTENSION}"));
    fs::copy(library, folder.join("_native.so")).map(drop)
}

fn tests(python: &mut Command) -> bool {
    succeeds(python.arg("-B").arg(root().join(PACKAGE).join("tests/run.py")))
}

fn wheels() -> bool {
    let names = ["python3.15t", "python3.14t"];
    let free_threaded = names.into_iter().find(|python| works(python, &["--version"]));
    if free_threaded.is_none() {
        skip("free-threaded Python", "python3.14t is not installed");
    }
    let benchmark = |python: PathBuf| {
        let mut compare = Command::new(python);
        compare.arg(root().join("xtask/bench/python/compare.py")).current_dir(target());
        cargo(&["build", "--release", "--package=quorate-python", "--example=rust_load"])
            && succeeds(compare.arg("release/examples/rust_load"))
    };
    wheel("python3").is_some_and(benchmark)
        && free_threaded.is_none_or(|python| wheel(python).is_some())
}

/// Builds, installs and tests the wheel for `interpreter`. Returns the Python of its environment.
fn wheel(interpreter: &str) -> Option<PathBuf> {
    let folder = target().join("python").join(interpreter);
    // The directory is missing at the first call.
    let _ = fs::remove_dir_all(&folder);
    let python = folder.join("bin/python");
    let module = |arguments: &[&str]| {
        let mut command = Command::new(&python);
        for (name, _) in WITHOUT_PYTHON {
            command.env_remove(name);
        }
        succeeds(
            command
                .arg("-m")
                .args(arguments)
                .current_dir(&folder)
                .env("CARGO_TARGET_DIR", target()),
        )
    };
    let package = root().join(PACKAGE);
    let good = succeeds(Command::new(interpreter).args(["-m", "venv"]).arg(&folder))
        && module(&["pip", "install", "--quiet", "mypy", "pysyncobj"])
        && module(&[&["pip", "install", "--quiet"], EXAMPLE_PACKAGES].concat())
        // pip builds it with maturin.
        && module(&["pip", "wheel", "--wheel-dir=wheels", &package.to_string_lossy()])
        && module(&["pip", "install", "--no-index", "--find-links=wheels", "quorate"])
        && module(&["mypy.stubtest", "quorate._native"])
        && tests(Command::new(&python).env("QUORATE_FULL_SIZE", "1"));
    good.then_some(python)
}

fn works(program: &str, arguments: &[&str]) -> bool {
    Command::new(program).args(arguments).output().is_ok_and(|output| output.status.success())
}
