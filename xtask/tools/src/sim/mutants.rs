//! `--mutants`: checks that the simulation finds every seeded bug.

use std::fs;
use std::process::ExitCode;

use quorate_sim_cluster::{Failure, MUTANTS, Mutant};
use quorate_sim_engine::Goal;

use super::Sim;
use super::failure_report::minimise_plan;
use xtask::{USAGE, say};

/// The result for a seeded bug that was found.
struct FoundBug {
    /// The time to find it, in seconds.
    took: f64,
    /// Whether its minimised plan is small enough; `None` without `--minimise`.
    reached_goal: Option<bool>,
}

/// The largest plan that is easy to understand.
const GOAL: Goal = Goal { faults: 5, operations: 10 };

impl Sim {
    /// Checks that every seeded bug is found.
    pub(super) fn find_all_bugs(&self) -> ExitCode {
        if let Some(folder) = &self.plans
            && let Err(error) = fs::create_dir_all(folder)
        {
            say(&format!("--plans {}: {error}", folder.display()));
            return ExitCode::from(USAGE);
        }
        let mut found = Vec::new();
        for mutant in MUTANTS {
            let campaign = self.campaign(Some(mutant.name), 0, false);
            let took = campaign.took.as_secs_f64();
            let seeds = campaign.summary.seeds;
            let failure = campaign.failure.as_ref();
            let verdict = failure.map_or("NOT FOUND", |failure| &failure.invariant);
            let mut line =
                format!("{:<34} {verdict:<12} {took:6.2} s {seeds:>7} seeds", mutant.name);
            if let Some(failure) = failure {
                line += &format!("  seed {}", failure.plan.seed);
            }
            let mut reached_goal = None;
            if self.minimise
                && let Some(failure) = failure
            {
                let (text, reached) = self.minimised(mutant, failure);
                line += &text;
                reached_goal = Some(reached);
            }
            say(&line);
            if failure.is_some() {
                found.push(FoundBug { took, reached_goal });
            }
        }
        print_summary(&found);
        if found.len() == MUTANTS.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    /// Minimises the plan. Returns a description, and whether the plan is small enough.
    fn minimised(&self, mutant: &Mutant, failure: &Failure) -> (String, bool) {
        let profile = self.profile(Some(mutant.name));
        let Some(small) = minimise_plan(Some(mutant.name), &failure.plan, &profile) else {
            return ("  did not fail again".to_owned(), false);
        };
        let whole = &failure.plan;
        let plan = &small.plan;
        let reached = plan.faults.len() <= GOAL.faults && plan.operations.len() <= GOAL.operations;
        let text = format!(
            "  faults {:>3} -> {:>2}, operations {:>4} -> {:>3}, nodes {} -> {}, {:5.1} s, {:>5} runs{}",
            whole.faults.len(),
            plan.faults.len(),
            whole.operations.len(),
            plan.operations.len(),
            whole.nodes,
            plan.nodes,
            small.took.as_secs_f64(),
            small.runs,
            if reached { "" } else { "  TOO LARGE" },
        );
        if let Some(folder) = &self.plans {
            let file = folder.join(format!("{}.toml", mutant.name));
            let written = plan
                .to_toml()
                .map_err(|error| error.to_string())
                .and_then(|plan| fs::write(&file, plan).map_err(|error| error.to_string()));
            if let Err(error) = written {
                return (format!("{text}  {}: {error}", file.display()), reached);
            }
        }
        (text, reached)
    }
}

fn print_summary(found: &[FoundBug]) {
    let mut times: Vec<f64> = found.iter().map(|found| found.took).collect();
    times.sort_by(f64::total_cmp);
    let median = times.get(times.len() / 2).copied().unwrap_or_default();
    let cut: Vec<bool> = found.iter().filter_map(|found| found.reached_goal).collect();
    let small = cut.iter().filter(|reached| **reached).count();
    let goal = format!(
        ", {small} of {} minimised to at most {} faults and {} operations ({:.0} %)",
        cut.len(),
        GOAL.faults,
        GOAL.operations,
        100.0 * small as f64 / cut.len().max(1) as f64
    );
    say(&format!(
        "{} of {} seeded bugs found, median {median:.2} s{}",
        found.len(),
        MUTANTS.len(),
        if cut.is_empty() { String::new() } else { goal }
    ));
}
