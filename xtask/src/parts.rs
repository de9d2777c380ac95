//! Tasks that consist of named parts, and their summary.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, ExitCode};
use std::{env, io};

use xtask::{USAGE, now, say};

use crate::cargo::{SKIPPED, command, target};
use crate::skips::{self, Allowed};

/// A check with a name, which `--only` selects.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Part {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    /// Returns whether the check passes.
    pub(crate) run: fn() -> bool,
}

/// Runs the `parts` of `task` that `options` select. A failed part doesn't stop the others.
pub(crate) fn run(
    task: &str,
    parts: &[Part],
    options: &[String],
    allowed: Allowed<'_>,
) -> ExitCode {
    let selected: Option<Vec<&Part>> = match crate::split_options(options)[..] {
        [] => Some(parts.iter().collect()),
        ["--only", names] => {
            names.split(',').map(|name| parts.iter().find(|part| part.name == name)).collect()
        }
        _ => return crate::print_help(options, &help(task, parts, allowed)),
    };
    let Some(selected) = selected else {
        say(&format!("there is no such part\n\n{}", help(task, parts, allowed)));
        return ExitCode::from(USAGE);
    };

    let mut summary = summary_heading(task);
    let mut code = ExitCode::SUCCESS;
    for Part { name, about, run } in selected {
        say(&format!("\n== {name}: {about}"));
        let begun = now();
        let earlier_skips = skips::all().len();
        let has_passed = run();
        let skipped: Vec<String> = skips::all().into_iter().skip(earlier_skips).collect();
        summary += &format!("\n  {name:<10} {:>5} s  ", (now() - begun).as_secs());
        if has_passed {
            summary += if skipped.is_empty() { "ok" } else { "incomplete" };
        } else {
            summary += &format!("FAILED; repeat it with `cargo xtask {task} --only {name}`");
            code = ExitCode::FAILURE;
        }
        // nextest hides the output of a test that passes.
        for line in skipped {
            summary += &format!("\n    {line}");
            if let Some(name) = allowed.objects_to(&line) {
                summary += &format!("\n      FAILED; fix that, or add `--allow-skip '{name}'`");
                code = ExitCode::FAILURE;
            }
        }
    }
    say(&summary);
    code
}

/// Runs all `parts`, and the `simulations` beside them at a low priority, because the former often wait. `options` must
/// select no part.
pub(crate) fn run_with_background(
    task: &str,
    parts: &[Part],
    simulations: &[Part],
    options: &[String],
    allowed: Allowed<'_>,
) -> ExitCode {
    let log = target().join("simulations.log");
    say(&format!("The simulations run in the background, and write to {}.", log.display()));
    let started = start(task, simulations, &log, options);
    let code = run(task, parts, &[], allowed);

    say(&format!("Waiting for the simulations; see {}.", log.display()));
    let status = started.and_then(|mut simulations| simulations.wait());
    let output = fs::read_to_string(&log).unwrap_or_default();
    match status {
        Ok(status) if status.success() => {
            say(output.rsplit(&summary_heading(task)).next().unwrap_or_default());
            return code;
        }
        // The log doesn't outlast a run of CI.
        Ok(status) => say(&format!("{output}\nthe simulations FAILED ({status})")),
        Err(error) => say(&format!("cannot run the simulations with `nice`: {error}")),
    }
    ExitCode::FAILURE
}

fn start(task: &str, parts: &[Part], log: &Path, options: &[String]) -> io::Result<Child> {
    let names: Vec<&str> = parts.iter().map(|part| part.name).collect();
    let output = File::create(log)?;
    let mut nice = command("nice");
    nice.args(["-n", "19"]).arg(env::current_exe()?);
    nice.args([task, "--only", &names.join(",")]).args(options);
    // With a shared list, their summary would show the skips of the other parts.
    nice.env(SKIPPED, log.with_extension("skipped"));
    nice.stdout(output.try_clone()?).stderr(output).spawn()
}

fn summary_heading(task: &str) -> String {
    format!("\ncargo xtask {task}")
}

fn help(task: &str, parts: &[Part], allowed: Allowed<'_>) -> String {
    let mut help = format!("Usage: cargo xtask {task} [--only PART,...]");
    help += match allowed {
        Allowed::All => "\n",
        Allowed::Only(_) => {
            " [--allow-skip CHECK]...\n\nA skipped check is a failure, unless `--allow-skip` names it.\n"
        }
    };
    for Part { name, about, .. } in parts {
        help += &format!("\n  {name:<10} {about}");
    }
    help
}

/// Whether all checks pass. Unlike [`Iterator::all`], it continues after a failure.
pub(crate) fn all_pass(checks: impl IntoIterator<Item = bool>) -> bool {
    checks.into_iter().filter(|has_passed| !has_passed).count() == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTS: &[Part] = &[
        Part { name: "bad", about: "Fails", run: || false },
        Part { name: "good", about: "Passes", run: || true },
    ];

    #[test]
    fn a_task_passes_only_if_it_runs_a_part_and_none_fails() {
        let only =
            |name: &str| run("task", PARTS, &["--only".to_owned(), name.to_owned()], Allowed::All);
        assert_eq!(run("task", PARTS, &[], Allowed::All), ExitCode::FAILURE);
        assert_eq!(only("good"), ExitCode::SUCCESS);
        assert_eq!(
            run("task", PARTS, &["--only=good".to_owned()], Allowed::All),
            ExitCode::SUCCESS
        );
        assert_eq!(only("good,bad"), ExitCode::FAILURE);
        assert_eq!(only("good,misspelt"), ExitCode::from(64));
    }
}
