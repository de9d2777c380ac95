//! `cargo xtask campaign platforms`: checks the oldest supported Rust, macOS and Windows from this machine.
//!
//! It installs nothing. A check whose tools are missing is reported as skipped.

use std::env::consts::EXE_EXTENSION;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use crate::cargo::{is_installed, libraries, root, say, target};
use crate::suite::{Run, skip};

/// The `rust-version` of the workspace.
const MINIMUM: &str = "1.89";

/// The only library with a newer `rust-version`.
const NEWER: &str = "--package=quorate-kubernetes";

const MACOS: &str = "aarch64-apple-darwin";
const WINDOWS: &str = "x86_64-pc-windows-gnu";
const MINGW: &str = "x86_64-w64-mingw32-gcc";

pub(crate) fn runs() -> Vec<Run> {
    let checks = [
        (format!("the libraries on Rust {MINIMUM}"), minimum as Check),
        (format!("lints for {MACOS}"), macos),
        (format!("lints for {WINDOWS}"), windows),
        ("the demo under wine".to_owned(), demo_under_wine),
    ];
    let runs = |(name, check): (String, Check)| {
        check(&name).inspect_err(|missing| skip(&name, missing)).unwrap_or_default()
    };
    checks.into_iter().flat_map(runs).collect()
}

/// Returns the programs of the check with the given name, or says what this machine lacks.
type Check = fn(&str) -> Result<Vec<Run>, String>;

fn minimum(name: &str) -> Result<Vec<Run>, String> {
    let packages: Vec<String> = libraries(root()).into_iter().filter(|it| it != NEWER).collect();
    let packages: Vec<&str> = packages.iter().map(String::as_str).collect();
    let call = [&["check", "--keep-going", "--all-features"], &packages[..]].concat();
    let toolchain = Toolchain::minimum()?;
    let programs = format!("the programs on Rust {MINIMUM}");
    let node = ["check", "--package=quorate-node", "--features=etcd,postgres,srv"];
    Ok(vec![toolchain.cargo(name, &call), toolchain.cargo(&programs, &node)])
}

fn macos(name: &str) -> Result<Vec<Run>, String> {
    let toolchain = Toolchain::for_target(MACOS)?;
    // `ring` compiles its C code even for a check.
    let compiler = format!("CC_{}", MACOS.replace('-', "_"));
    if !cfg!(target_os = "macos") && env::var_os(&compiler).is_none() {
        return Err(format!("set {compiler} to a C compiler for macOS"));
    }
    Ok(vec![lints(name, &toolchain, MACOS)])
}

fn windows(name: &str) -> Result<Vec<Run>, String> {
    Ok(vec![lints(name, &windows_toolchain()?, WINDOWS)])
}

fn windows_toolchain() -> Result<Toolchain, String> {
    let toolchain = Toolchain::for_target(WINDOWS)?;
    is_installed(MINGW).then_some(toolchain).ok_or_else(|| format!("install mingw-w64 ({MINGW})"))
}

/// Checks all libraries, `quorated`, `quoratectl`, xtask and the demo. Nothing is linked.
fn lints(name: &str, toolchain: &Toolchain, triple: &str) -> Run {
    let libraries = libraries(root());
    let mut call = vec!["clippy", "--keep-going", "--all-features", "--target", triple];
    call.extend(libraries.iter().map(String::as_str));
    call.extend(["--package=quorate-node", "--package=xtask", "--package=xtask-demo"]);
    call.extend(["--", "-D", "warnings"]);
    // For Windows, this lint also reports initializers that are `const` already.
    call.extend(["-A", "clippy::missing_const_for_thread_local"]);
    toolchain.cargo(name, &call)
}

fn demo_under_wine(name: &str) -> Result<Vec<Run>, String> {
    let toolchain = windows_toolchain()?;
    if !is_installed("wine") {
        return Err("install wine".to_owned());
    }
    let folder = toolchain.build_folder.join(WINDOWS).join("demo");
    let program = folder.join("xtask-demo.exe");
    // If the build fails, no older program must run in its place.
    let _ = fs::remove_file(&program);
    // If this fails, the build of the library fails.
    let _ = fs::create_dir_all(&folder).and_then(|()| fs::write(folder.join("prng.c"), PRNG));
    let build = ["build", "--profile=demo", "--package=xtask-demo", "--no-default-features"];
    let library = ["-shared", "-o", "bcryptprimitives.dll", "prng.c", "-ladvapi32"];
    let prefix = target().join("platforms/wine");
    let in_wine = |name: &str, program: &str, argument: &str| {
        Run::new(name, program.into(), &[argument], &folder)
            .with("WINEPREFIX", &prefix.to_string_lossy())
            .with("WINEDEBUG", "-all")
            // Otherwise a new prefix offers to download .NET and a browser engine.
            .with("WINEDLLOVERRIDES", "mscoree,mshtml=")
    };
    Ok(vec![
        toolchain
            .cargo("build the demo for Windows", &[&build[..], &["--target", WINDOWS]].concat()),
        Run::new("build a library that wine 8 lacks", MINGW.into(), &library, &folder),
        in_wine(name, "wine", &program.to_string_lossy()),
        in_wine("wait for wine to exit", "wineserver", "--wait"),
    ])
}

/// Rust's standard library gets its random numbers from this function.
const PRNG: &str = "\
#include <windows.h>
BOOLEAN NTAPI SystemFunction036(PVOID, ULONG);
__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE data, SIZE_T size) { return SystemFunction036(data, size); }
";

/// An installed Rust toolchain.
struct Toolchain {
    /// The directory that contains `bin/cargo`.
    sysroot: PathBuf,
    /// Toolchains that share a directory would rebuild each other's results.
    build_folder: PathBuf,
}

impl Toolchain {
    fn minimum() -> Result<Self, String> {
        const VARIABLE: &str = "QUORATE_MINIMUM_TOOLCHAIN";
        let mut rustup = Command::new("rustup");
        rustup.args(["run", MINIMUM, "rustc"]).env("RUSTUP_AUTO_INSTALL", "0");
        let found = Self::find(VARIABLE, &mut rustup, "minimum");
        let is_minimum = |it: &Self| it.version().starts_with(&format!("rustc {MINIMUM}."));
        found.filter(is_minimum).ok_or_else(|| {
            format!(
                "run `rustup toolchain install {MINIMUM}`, or set {VARIABLE} to such a toolchain"
            )
        })
    }

    fn for_target(triple: &str) -> Result<Self, String> {
        const VARIABLE: &str = "QUORATE_CROSS_TOOLCHAIN";
        let found = Self::find(VARIABLE, &mut Command::new("rustc"), "cross");
        found.filter(|it| it.sysroot.join("lib/rustlib").join(triple).is_dir()).ok_or_else(|| {
            format!(
                "run `rustup target add {triple}`, or set {VARIABLE} to a toolchain that has it"
            )
        })
    }

    /// The toolchain that `variable` names, or else that of `rustc`.
    fn find(variable: &str, rustc: &mut Command, folder: &str) -> Option<Self> {
        let named = env::var_os(variable).map(PathBuf::from);
        let sysroot = named.or_else(|| output(rustc.arg("--print=sysroot")).map(PathBuf::from))?;
        Some(Self { sysroot, build_folder: target().join("platforms").join(folder) })
    }

    fn program(&self, name: &str) -> PathBuf {
        self.sysroot.join("bin").join(name).with_extension(EXE_EXTENSION)
    }

    fn version(&self) -> String {
        output(Command::new(self.program("rustc")).arg("--version")).unwrap_or_default()
    }

    fn cargo(&self, name: &str, arguments: &[&str]) -> Run {
        say(&format!("  {name}: with {}", self.version()));
        let inherited = env::var_os("PATH").unwrap_or_default();
        let folders = [self.sysroot.join("bin")].into_iter().chain(env::split_paths(&inherited));
        let text = |path: &Path| path.to_string_lossy().into_owned();
        Run::new(name, self.program("cargo"), arguments, root())
            .with("PATH", &env::join_paths(folders).unwrap_or_default().to_string_lossy())
            .with("CARGO", &text(&self.program("cargo")))
            .with("CARGO_TARGET_DIR", &text(&self.build_folder))
    }
}

/// The output of `command`, if it succeeds.
fn output(command: &mut Command) -> Option<String> {
    let output = command.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checked_version_is_the_one_that_the_libraries_state() {
        let manifest = |folder: &str| fs::read_to_string(root().join(folder).join("Cargo.toml"));
        assert!(manifest("").unwrap().contains(&format!("rust-version = \"{MINIMUM}\"")));
        for option in libraries(root()) {
            let text = manifest(&option.replace("--package=", "crates/")).unwrap();
            assert_eq!(text.contains("rust-version.workspace"), option != NEWER, "{option}");
        }
    }
}
