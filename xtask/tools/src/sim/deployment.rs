//! `sim --scenario deployment`: simulates ephemeral nodes under an orchestrator.

use std::ops::Range;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use indicatif::ProgressBar;
use quorate_core::choose_mutant;
use quorate_sim_deployment::{MUTANTS, Run};

use crate::terminal::{USAGE, say};

pub(super) const NAME: &str = "deployment";
pub(super) const ABOUT: &str = "Ephemeral pods come and go: rollouts, scaling, kills, partitions and recoveries.\n\
    shows that the cluster keeps its data and its quorum, and that fencing tokens rise";

/// Runs `seeds` until one fails. A single seed prints its timeline.
pub(super) fn run(seeds: Range<u64>, jobs: usize, mutant: Option<&str>) -> ExitCode {
    if let Some(name) = mutant.filter(|name| !MUTANTS.contains(name)) {
        say(&format!("unknown seeded bug `{name}`; choose one of\n  {}", MUTANTS.join("\n  ")));
        return ExitCode::from(USAGE);
    }
    let next = AtomicU64::new(seeds.start);
    let bar = ProgressBar::new(seeds.end - seeds.start);
    let runs: Mutex<Vec<(u64, Run)>> = Mutex::default();
    let work = || {
        choose_mutant(mutant);
        while let Some(seed) =
            Some(next.fetch_add(1, Ordering::Relaxed)).filter(|seed| seeds.contains(seed))
        {
            let mut run = quorate_sim_deployment::run(seed);
            if run.violation.is_some() {
                next.store(seeds.end, Ordering::Relaxed);
            } else if seeds.end - seeds.start > 1 {
                run.timeline = Vec::new();
            }
            runs.lock().expect("no thread panics while it holds the lock").push((seed, run));
            bar.inc(1);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(work);
        }
    });
    bar.finish_and_clear();
    let runs = runs.into_inner().expect("all threads have ended");
    if let Some((seed, run)) =
        runs.iter().filter(|(_, run)| !run.timeline.is_empty()).min_by_key(|(seed, _)| *seed)
    {
        say(&format!("seed {seed}:\n{run}"));
    }
    let failed = runs.iter().filter(|(_, run)| run.violation.is_some()).count();
    let (pods, calls) =
        runs.iter().fold((0, 0), |(pods, calls), (_, run)| (pods + run.pods, calls + run.calls));
    let pause = runs.iter().map(|(_, run)| run.longest_pause).max().unwrap_or_default();
    say(&format!(
        "{} seeds, {failed} failed; {pods} pods, {calls} calls; writes paused for up to {pause:.2?} without a fault",
        runs.len()
    ));
    if (failed > 0) == mutant.is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
