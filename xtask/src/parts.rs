//! Tasks that consist of named parts, and their summary.

use std::process::ExitCode;

use xtask::{USAGE, now, say};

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

pub(crate) fn summary_heading(task: &str) -> String {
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
