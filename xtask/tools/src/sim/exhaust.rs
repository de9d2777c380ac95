//! `sim exhaust`: model checks small worlds.

use std::process::ExitCode;

use clap::ValueEnum;
use indicatif::ProgressBar;
use quorate_sim_models::{Bounds, Scope, exhaust};
use xtask::{now, say};

use super::{choose, silence_panics};

/// The world to check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum World {
    /// Voters only.
    Election,
    /// Voters with their logs.
    Replication,
}

/// Visits every state of `world`, or of both worlds. `small` uses the smaller bounds. With a seeded
/// bug the check succeeds if it finds a violation.
pub(super) fn run(world: Option<World>, small: bool, mutant: Option<&str>) -> ExitCode {
    silence_panics();
    choose(mutant);
    let mut is_broken = false;
    for (known, scope) in
        [(World::Election, Scope::Election), (World::Replication, Scope::Replication)]
    {
        if world.is_some_and(|world| world != known) {
            continue;
        }
        let bounds = if small { Bounds::small(scope) } else { Bounds::large(scope) };
        let begun = now();
        let bar = ProgressBar::new_spinner();
        let report = exhaust(scope, bounds, |counts| {
            bar.set_message(counts.to_string());
            bar.tick();
        });
        bar.finish_and_clear();
        say(&format!("{report}\n  in {:.1} s", (now() - begun).as_secs_f64()));
        is_broken |= report.found.broken.is_some();
    }
    if let Some(name) = mutant {
        say(&format!("{name} {}", if is_broken { "found" } else { "was NOT found" }));
    }
    if is_broken == mutant.is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
