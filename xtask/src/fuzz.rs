//! `cargo xtask fuzz`: searches for bugs with new seeds until its time is up.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use xtask::{USAGE, budget, now, root, say};

use crate::cargo::{has_nextest, status_within, succeeds, target};
use crate::searches::{self, Tools};

const HELP: &str = "\
Runs the simulators and the property tests in turn, with seeds that are new at each call.

Usage: cargo xtask fuzz [--budget TIME]

  --budget TIME   Start no batch after this time, such as 90s or 2h. The build doesn't count [default: 30m]

Each batch that fails leaves a directory in target/fuzz, with its command, its output and its failing plans. The search
then continues. Exit code: 0 if nothing failed, 1 otherwise.";

/// Some seeds of one search.
struct Batch {
    name: &'static str,
    /// Enough for up to three minutes on two cores.
    seeds: u64,
    search: Search,
}

enum Search {
    /// `cargo xtask sim` with these options.
    Simulation(&'static [&'static str]),
    /// This call of nextest, with a new seed for the property tests.
    PropertyTests(fn() -> Command),
}

const BATCHES: &[Batch] = &[
    Batch { name: "cluster", seeds: 1_000, search: Search::Simulation(&[]) },
    Batch { name: "product", seeds: 100, search: Search::Simulation(&["--scenario=product"]) },
    Batch { name: "long", seeds: 100, search: Search::Simulation(&["--long"]) },
    Batch { name: "properties", seeds: 1, search: Search::PropertyTests(optimised_properties) },
    Batch { name: "other-properties", seeds: 1, search: Search::PropertyTests(other_properties) },
];

pub(crate) fn run(options: &[String]) -> ExitCode {
    let text = match crate::split_options(options)[..] {
        [] => "30m",
        ["--budget", text] => text,
        _ => return crate::print_help(options, HELP),
    };
    let Ok(budget) = budget(text).inspect_err(|error| say(error)) else {
        return ExitCode::from(USAGE);
    };
    let builds = |mut tests: Command| succeeds(tests.arg("--no-run"));
    if !(has_nextest() && builds(optimised_properties()) && builds(other_properties())) {
        return ExitCode::FAILURE;
    }
    let Some(tools) = Tools::checked() else { return ExitCode::FAILURE };
    ExitCode::from(u8::from(!search(&tools, budget)))
}

/// Returns whether all batches passed.
fn search(tools: &Tools, budget: Duration) -> bool {
    let begun = now();
    let mut first = new_seed();
    let mut failures = 0;
    for batch in BATCHES.iter().cycle() {
        let end = first + batch.seeds;
        say(&format!("{:>5} s  {}, seeds {first}..{end}", (now() - begun).as_secs(), batch.name));
        let folder = target().join("fuzz").join(format!("{}-{first}", batch.name));
        match run_and_keep_failure(batch.command(tools, first, &folder), &folder, DEADLINE) {
            Ok(true) => {}
            Ok(false) => {
                failures += 1;
                say(&summary_of_failure(&folder));
            }
            Err(error) => {
                say(&format!("cannot run the batch in {}: {error}", folder.display()));
                return false;
            }
        }
        if now() - begun >= budget {
            break;
        }
        first = end;
    }
    say(&format!("failed batches: {failures}"));
    failures == 0
}

/// The Unix time in microseconds. It grows faster than a search uses seeds, so a later call repeats none.
#[expect(clippy::disallowed_methods, reason = "it chooses new seeds")]
fn new_seed() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64
}

impl Batch {
    fn command(&self, tools: &Tools, first: u64, folder: &Path) -> Command {
        match self.search {
            Search::Simulation(options) => {
                let cores = std::thread::available_parallelism().map_or(1, usize::from);
                let mut sim = tools.command();
                sim.arg("sim").args(options).arg(format!("--jobs={}", cores.min(256)));
                sim.arg(format!("--seeds={first}..{}", first + self.seeds));
                sim.arg("--report").arg(folder);
                sim
            }
            Search::PropertyTests(nextest) => {
                let mut tests = nextest();
                tests.env("PROPTEST_RNG_SEED", first.to_string());
                tests
            }
        }
    }
}

fn optimised_properties() -> Command {
    let mut nextest = searches::protocol_tests();
    nextest.args(["--filterset", &crates_with_properties()]);
    nextest
}

fn other_properties() -> Command {
    let mut nextest = searches::other_tests(&crates_with_properties());
    nextest.arg("--run-ignored=all");
    nextest
}

/// A filterset of nextest for the crates that have property tests.
fn crates_with_properties() -> String {
    let mut names = Vec::new();
    for folder in fs::read_dir(root().join("crates")).into_iter().flatten().flatten() {
        let manifest = fs::read_to_string(folder.path().join("Cargo.toml"));
        if manifest.is_ok_and(|text| text.contains("proptest")) {
            names.push(folder.file_name().display().to_string());
        }
    }
    format!("package(/^({})$/)", names.join("|"))
}

/// A batch that takes this long has found a seed that never ends, which the simulator names in its last line. nextest
/// kills a test that hangs before then.
const DEADLINE: Duration = Duration::from_secs(30 * 60);

const OUTPUT: &str = "output.txt";

/// Returns whether `command` succeeds. If it doesn't, `folder` remains, and has the command and its output.
fn run_and_keep_failure(
    mut command: Command,
    folder: &Path,
    deadline: Duration,
) -> io::Result<bool> {
    fs::create_dir_all(folder)?;
    let mut output = File::create(folder.join(OUTPUT))?;
    writeln!(output, "{command:?}\n")?;
    command.stdout(output.try_clone()?).stderr(output.try_clone()?);
    let status = status_within(&mut command, deadline)?;
    if status.is_none() {
        writeln!(output, "killed after {deadline:?}")?;
    }
    let has_passed = status.is_some_and(|status| status.success());
    if has_passed {
        fs::remove_dir_all(folder)?;
    }
    Ok(has_passed)
}

/// Where the output of a failed batch is, and how it ends.
fn summary_of_failure(folder: &Path) -> String {
    let file = folder.join(OUTPUT);
    let output = fs::read_to_string(&file).unwrap_or_default();
    let lines: Vec<&str> = output.lines().collect();
    let end = lines[lines.len().saturating_sub(3)..].join("\n  ");
    format!("FAILED: see {}, which ends with\n  {end}", file.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_batch_that_fails_or_hangs_leaves_its_output() {
        let folder = std::env::temp_dir().join(format!("xtask-fuzz-{}", std::process::id()));
        let run = |script: &str, deadline| {
            let mut shell = Command::new("sh");
            shell.args(["-c", script]);
            run_and_keep_failure(shell, &folder, deadline).unwrap()
        };
        assert!(!run("echo seed $((6 * 7)) >&2; exit 1", DEADLINE));
        assert!(fs::read_to_string(folder.join("output.txt")).unwrap().ends_with("seed 42\n"));
        assert!(summary_of_failure(&folder).ends_with("\n  seed 42"));
        assert!(!run("exec sleep 100000", Duration::ZERO));
        assert!(fs::read_to_string(folder.join("output.txt")).unwrap().contains("killed after"));
        assert!(run("true", DEADLINE));
        assert!(!folder.exists());
    }
}
