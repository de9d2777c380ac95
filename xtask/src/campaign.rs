//! `cargo xtask campaign`: checks that take too long for every change.

use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::bench::BENCHES;
use crate::cargo::{Build, cargo_command, is_installed, libraries, root, say, succeeds, target};
use crate::extended::end_to_end;
use crate::releases::{PREVIOUS, RELEASED};
use crate::suite::{Finished, Run, Suite, build_tests, skip};

const HELP: &str = "\
The checks that take too long for CI. PART runs only one of them.

Usage: cargo xtask campaign [PART]

  api          Compares the public API with that of the last release
  older        Upgrades a cluster from each earlier release under load, node by node
  seeds        Simulates 8,000 seeds and 800 long ones, half of them new at each call, and runs the
               property tests with a new seed
  hashes       Compares the runs of two builds, with and without debug assertions
  bugs         Finds each seeded bug by simulation, without debug assertions
  exhaust      Model checks small clusters within large bounds
  members      Simulates gossip in a cluster of 1,000 nodes
  scenarios    Runs each named scenario with 20 seeds
  product      Simulates the whole product with 5,000 seeds, and finds each of its seeded bugs
  outside      Builds all crates from their packages, and their documentation as on docs.rs
  platforms    Checks the oldest supported Rust, macOS and Windows, and runs the demo under wine
  deny         Checks the licenses, sources and advisories of all dependencies with cargo-deny
  workflow     Checks the GitHub workflow with actionlint
  release      Runs the end-to-end tests against an optimised `quorated`
  demo         Builds and runs the demo with its own profile, as users do
  python       Installs the Python package as a wheel, and runs its long tests and its benchmark
  benches      Lints and tests the benchmarks";

/// The name of a part, and the programs that it runs in order.
type Part = (&'static str, fn() -> Vec<Run>);

const PARTS: &[Part] = &[
    ("api", api),
    ("older", older),
    ("seeds", seeds),
    ("hashes", Vec::new),
    ("bugs", || {
        vec![tools("seeded bugs", &Build::UNCHECKED, &["sim", "--mutants", "--budget", "10m"])]
    }),
    ("exhaust", || vec![tools("small worlds", &Build::CHECKED, &["sim", "exhaust"])]),
    ("members", || vec![tools("memberships", &Build::CHECKED, &["sim", "--members", "1000"])]),
    ("scenarios", || {
        let all = Run::cargo("scenarios", &["test", "--test=it"], Build::CHECKED.packages());
        let all = all.filtered(&["scenarios::"]);
        vec![all.with("SEEDS", "20")]
    }),
    ("product", || {
        let product =
            |name, option| tools(name, &Build::CHECKED, &["sim", "--scenario=product", option]);
        vec![product("the product", "--seeds=0..5000"), product("its seeded bugs", "--mutants")]
    }),
    ("outside", || vec![Run::xtask("outside", &["outside"])]),
    ("platforms", crate::platforms::runs),
    ("deny", deny),
    ("workflow", workflow),
    ("release", release),
    ("demo", || vec![Run::xtask("demo", &["demo"])]),
    ("python", || vec![Run::xtask("python", &["python", "--wheel"])]),
    ("benches", benches),
];

/// The longest programs here take more than an hour.
const DEADLINE: Duration = Duration::from_secs(6 * 60 * 60);

pub(crate) fn run(options: &[String]) -> ExitCode {
    let wanted = options.first().map_or("", String::as_str);
    let parts: Vec<&Part> =
        PARTS.iter().filter(|(name, _)| wanted.is_empty() || *name == wanted).collect();
    if parts.is_empty() {
        return crate::print_help(options, HELP);
    }
    let mut suite = Suite::begin();
    for (name, runs) in parts {
        say(&format!("{name}:"));
        if *name == "hashes" {
            suite.add(Finished { name: "hashes".to_owned(), good: hashes(), passed: 1 });
        }
        for run in runs() {
            suite.run(run.within(DEADLINE));
        }
    }
    suite.end()
}

/// A fixed number of seeds, so that a slow machine proves as much as a fast one. The first half is always
/// the same; the second half begins at the present second, which is printed.
#[expect(clippy::disallowed_methods, reason = "it chooses new seeds")]
fn seeds() -> Vec<Run> {
    let start = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |passed| passed.as_secs());
    say(&format!("  the new seeds begin at {start}"));
    let simulated = |(name, start, count, kind): (&str, u64, u64, &[&str])| {
        let seeds = format!("--seeds={start}..{}", start + count);
        tools(name, &Build::CHECKED, &[&["sim", &seeds], kind].concat())
    };
    let parts = [
        ("mixed seeds", 0, 4_000, &[][..]),
        ("new mixed seeds", start, 4_000, &[]),
        ("long seeds", 0, 400, &["--long"]),
        ("new long seeds", start, 400, &["--long"]),
    ];
    let mut runs = Vec::from(parts.map(simulated));
    let mut tests = build_tests(Build::CHECKED.cargo("build", None)).expect("the tests compile");
    tests.retain(uses_proptest);
    runs.extend(tests.into_iter().map(|test| test.with("PROPTEST_RNG_SEED", &start.to_string())));
    runs
}

fn uses_proptest(test: &Run) -> bool {
    let manifest = fs::read_to_string(test.folder().join("Cargo.toml"));
    manifest.is_ok_and(|text| text.contains("proptest"))
}

fn tools(name: &str, build: &Build, arguments: &[&str]) -> Run {
    // If the build fails, the program is missing and its run fails.
    build.build(&["--quiet", "--bin", "xtask-tools"]);
    Run::new(name, build.program("xtask-tools"), arguments, root())
}

/// Whether equal seeds give equal runs in two different builds.
fn hashes() -> bool {
    let said = |build: &Build| {
        let text = build.output("xtask-tools", &["sim", "--seeds=0..1000", "--hashes"])?;
        let hash = |line: &&str| line.split_once(' ').is_some_and(|(_, hash)| hash.len() == 32);
        let mut lines: Vec<String> = text.lines().filter(hash).map(str::to_owned).collect();
        lines.sort_unstable();
        Some(lines).filter(|lines| !lines.is_empty())
    };
    let checked = said(&Build::CHECKED);
    let unchecked = said(&Build::UNCHECKED);
    let alike = checked.is_some() && checked == unchecked;
    say(if alike { "  all hashes are equal" } else { "  the hashes DIFFER" });
    alike
}

fn older() -> Vec<Run> {
    let tests = end_to_end().expect("the tests compile");
    RELEASED.iter().filter_map(|release| release.upgrade_test(&tests)).collect()
}

fn release() -> Vec<Run> {
    let build = Run::cargo("build", &["build", "--release"], &["--package=quorate-node"]);
    let quorated = target().join("release/quorated");
    let tests = end_to_end().expect("the tests compile").filtered(&["--skip=external::"]);
    vec![build, tests.with("QUORATED", &quorated.to_string_lossy())]
}

fn api() -> Vec<Run> {
    let release = PREVIOUS.commit;
    let [earlier, current] =
        [(release, PREVIOUS.check_out()), ("current", Some(root().to_owned()))].map(
            |(name, source)| {
                // If a step fails, the directory is missing and the comparison fails.
                let json = target().join("api").join(name);
                let _ = fs::remove_dir_all(&json);
                if source.is_some_and(|source| document(&source)) {
                    let _ = fs::rename(target().join("api/doc"), &json);
                }
                json.to_string_lossy().into_owned()
            },
        );
    vec![tools(&format!("the API of {release}"), &Build::CHECKED, &["api", &earlier, &current])]
}

/// Writes rustdoc's JSON for all libraries in `source` to `target/api/doc`.
fn document(source: &Path) -> bool {
    let mut cargo = cargo_command();
    cargo.args(["doc", "--quiet", "--no-deps", "--lib", "--all-features"]).args(libraries(source));
    // The JSON output is unstable, but one toolchain writes both sides of the comparison.
    let flags = "-Zunstable-options --output-format=json --document-hidden-items --cap-lints=allow";
    cargo.env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", flags);
    succeeds(cargo.env("CARGO_TARGET_DIR", target().join("api")).current_dir(source))
}

fn deny() -> Vec<Run> {
    if !is_installed("cargo-deny") {
        skip("cargo deny", "install it with `cargo install --locked cargo-deny`");
        return Vec::new();
    }
    let deny = |name: &str, checks: &[&str]| {
        Run::cargo(
            name,
            &[&["deny", "--workspace", "--all-features", "check"], checks].concat(),
            &[],
        )
    };
    let mut runs = vec![deny("licenses, bans and sources", &["licenses", "bans", "sources"])];
    // The weekly run of the workflow exists for this check, so it must not be skipped there.
    let is_required = std::env::var_os("GITHUB_ACTIONS").is_some();
    if is_required || succeeds(cargo_command().args(["deny", "fetch", "db"])) {
        runs.push(deny("advisories", &["advisories"]));
    } else {
        skip("advisories", "the advisory database cannot be fetched");
    }
    runs
}

fn workflow() -> Vec<Run> {
    if !is_installed("actionlint") {
        skip("the workflow", "actionlint is not installed");
        return Vec::new();
    }
    vec![Run::new("the workflow", "actionlint".into(), &[".github/workflows/ci.yml"], root())]
}

fn benches() -> Vec<Run> {
    let packages = [
        "quorate-bench",
        "quorate-bench-embedded",
        "quorate-bench-membership",
        "quorate-bench-report",
    ];
    let lint = ["clippy", "--all-targets", "--", "-D", "warnings"];
    let mut runs = Vec::new();
    for package in packages {
        let option = format!("--package={package}");
        for (what, call) in [("lints", &lint[..]), ("tests", &["test"])] {
            let run = Run::cargo(&format!("{what} of {package}"), call, &[BENCHES, &option]);
            runs.push(run.with("CARGO_TARGET_DIR", &target().to_string_lossy()));
        }
    }
    let format = ["fmt", "--all", "--", "--check"];
    runs.push(Run::cargo("format of the benchmarks", &format, &[BENCHES]));
    runs
}
