//! Checks macOS and Windows from this machine.
//!
//! It installs nothing. A check whose tools are missing is reported as skipped.

use std::env::consts::EXE_EXTENSION;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

use xtask::root;

use crate::cargo::{command, is_installed, libraries, succeeds, target};
use crate::parts::all_pass;
use crate::skips::skip;

const MACOS: &str = "aarch64-apple-darwin";
const WINDOWS: &str = "x86_64-pc-windows-gnu";
const MINGW: &str = "x86_64-w64-mingw32-gcc";

pub(crate) fn run() -> bool {
    let checks = [
        (format!("lints for {MACOS}"), macos as Check),
        (format!("lints for {WINDOWS}"), windows),
        ("the demo under wine".to_owned(), demo_under_wine),
    ];
    let mut commands = Vec::new();
    for (name, check) in checks {
        match check() {
            Ok(more) => commands.extend(more),
            Err(missing) => skip(&name, &missing),
        }
    }
    all_pass(commands.iter_mut().map(succeeds))
}

/// Returns the commands of a check, or says what this machine lacks.
type Check = fn() -> Result<Vec<Command>, String>;

fn macos() -> Result<Vec<Command>, String> {
    let toolchain = Toolchain::for_target(MACOS)?;
    // `ring` compiles its C code even for a check.
    let compiler = format!("CC_{}", MACOS.replace('-', "_"));
    if !cfg!(target_os = "macos") && env::var_os(&compiler).is_none() {
        return Err(format!(
            "set {compiler} to a C compiler for macOS, such as a wrapper around `zig cc`"
        ));
    }
    Ok(vec![lints(&toolchain, MACOS)])
}

fn windows() -> Result<Vec<Command>, String> {
    Ok(vec![lints(&windows_toolchain()?, WINDOWS)])
}

fn windows_toolchain() -> Result<Toolchain, String> {
    let toolchain = Toolchain::for_target(WINDOWS)?;
    is_installed(MINGW).then_some(toolchain).ok_or_else(|| format!("install mingw-w64 ({MINGW})"))
}

/// Checks all libraries, `quorated`, `quoratectl`, xtask and the demo. Nothing is linked.
fn lints(toolchain: &Toolchain, triple: &str) -> Command {
    let libraries = libraries(root());
    let mut call = vec!["clippy", "--keep-going", "--all-features", "--target", triple];
    call.extend(libraries.iter().map(String::as_str));
    call.extend(["--package=quorate-node", "--package=xtask", "--package=xtask-demo"]);
    call.extend(["--", "-D", "warnings"]);
    // For Windows, this lint also reports initializers that are `const` already.
    call.extend(["-A", "clippy::missing_const_for_thread_local"]);
    toolchain.cargo(&call)
}

fn demo_under_wine() -> Result<Vec<Command>, String> {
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
    let mut library = command(MINGW);
    library.args(["-shared", "-o", "bcryptprimitives.dll", "prng.c", "-ladvapi32"]);
    library.current_dir(&folder);
    let in_wine = |program: &str, argument: &str| {
        let mut wine = command(program);
        wine.arg(argument).current_dir(&folder);
        wine.env("WINEPREFIX", target().join("platforms/wine")).env("WINEDEBUG", "-all");
        // Otherwise a new prefix offers to download .NET and a browser engine.
        wine.env("WINEDLLOVERRIDES", "mscoree,mshtml=");
        wine
    };
    Ok(vec![
        toolchain.cargo(&[&build[..], &["--target", WINDOWS]].concat()),
        library,
        in_wine("wine", &program.to_string_lossy()),
        in_wine("wineserver", "--wait"),
    ])
}

/// Rust's standard library gets its random numbers from this function, which wine 8 lacks.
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
    fn for_target(triple: &str) -> Result<Self, String> {
        const VARIABLE: &str = "QUORATE_CROSS_TOOLCHAIN";
        let named = env::var_os(VARIABLE).map(PathBuf::from);
        let default = || output(Command::new("rustc").arg("--print=sysroot")).map(PathBuf::from);
        let build_folder = target().join("platforms/cross");
        let found = named.or_else(default).map(|sysroot| Self { sysroot, build_folder });
        found.filter(|it| it.sysroot.join("lib/rustlib").join(triple).is_dir()).ok_or_else(|| {
            format!(
                "run `rustup target add {triple}`, or set {VARIABLE} to the directory of a toolchain with it and clippy"
            )
        })
    }

    fn program(&self, name: &str) -> PathBuf {
        self.sysroot.join("bin").join(name).with_extension(EXE_EXTENSION)
    }

    fn cargo(&self, arguments: &[&str]) -> Command {
        let inherited = env::var_os("PATH").unwrap_or_default();
        let folders = [self.sysroot.join("bin")].into_iter().chain(env::split_paths(&inherited));
        let mut cargo = command(self.program("cargo"));
        cargo.args(arguments).current_dir(root());
        cargo.env("PATH", env::join_paths(folders).unwrap_or_default());
        cargo.env("CARGO", self.program("cargo")).env("CARGO_TARGET_DIR", &self.build_folder);
        cargo
    }
}

/// The output of `command`, if it succeeds.
fn output(command: &mut Command) -> Option<String> {
    let output = command.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
