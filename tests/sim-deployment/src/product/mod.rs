//! The simulation of the whole product, on the service simulator of `quorate-sim`.
//!
//! It has three parts:
//!
//! - The `service` runs in every pod, and is written as the manual teaches. Its work misbehaves on purpose. One more
//!   process, the console, sends the operator's commands for jobs, and reads their status.
//! - The `operator` installs the service, plays three steps such as a rollout or a disaster, and follows the advice of
//!   the status. The simulator's usual faults strike during the first 40 s.
//! - The `world` holds the pods, and checks what the other two report. It notes a violation and goes on, so that a known
//!   fault hides no other.
//!
//! Each seed turns on about half of the [`OPTIONS`].

mod operator;
mod options;
mod service;
mod world;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::Rng;
use quorate_sim::service::Simulation;
use quorate_sim::service::internal::{self, Cue, Director, Stage};
use quorate_sim::{Found, Plan, Report, Violation};

use crate::Run;
pub use options::OPTIONS;
use world::{SEATS, Shared};

/// Everything that one run has found.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Survey {
    /// The summary of the run.
    pub run: Run,
    /// The first violation of each claim, in the order of time.
    pub violations: Vec<Violation>,
    /// How often each of the [`actions`] occurred.
    pub actions: BTreeMap<&'static str, u64>,
    /// The hash, the length and the faults of the run.
    pub report: Report,
}

/// The names of everything that the operator and the work can do.
#[must_use]
pub fn actions() -> Vec<&'static str> {
    let steps = operator::STEPS.iter().map(|step| step.name);
    steps.chain(world::Action::NAMES.iter().map(|(_, name)| *name)).collect()
}

/// The number of steps. Seeds that are this far apart begin with the same one.
#[must_use]
pub const fn step_count() -> usize {
    operator::STEPS.len()
}

/// The plan of `seed`, with the options `with` turned on.
///
/// # Panics
///
/// Panics if `with` has a name that is not one of the [`OPTIONS`].
#[must_use]
pub fn plan(seed: u64, with: &[&str]) -> Plan<()> {
    let first = operator::first_step(seed);
    let on = [first.needs, with].concat();
    let mut off = first.rules_out.to_vec();
    // Its abandoned jobs keep the summary from saying "All is well", which other checks need.
    if Rng::stream(seed, "fewer wake-ups").chance(500_000) {
        off.push(options::WAKE_UPS);
    }
    off.retain(|name| !with.contains(name));
    let mut plan = internal::plan(&simulation().0, seed, &on, &off);

    // With all its faults, a run would seldom show that a step costs nothing.
    let mut rng = Rng::stream(seed, "share of the faults");
    let share = [0, 0, 100_000, 300_000, 1_000_000][rng.index(5)];
    plan.faults.retain(|_| rng.chance(share));
    if share == 0 {
        plan.calm_at = 0;
        plan.rare = false;
    }
    plan
}

/// Runs `plan` to its end, whatever it violates.
#[must_use]
pub fn survey(plan: &Plan<()>) -> Survey {
    run(plan, Extent::Whole)
}

/// Like [`survey`], but the run ends at its first violation.
#[must_use]
pub fn search(plan: &Plan<()>) -> Survey {
    run(plan, Extent::UntilViolation)
}

/// Like [`survey`], but the report also has the whole timeline, with the calls and the logs of all processes.
#[must_use]
pub fn trace(plan: &Plan<()>) -> Survey {
    run(plan, Extent::Traced)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    UntilViolation,
    Whole,
    Traced,
}

fn run(plan: &Plan<()>, extent: Extent) -> Survey {
    const STOP: &str = "nothing is violated";
    let (mut simulation, latest) = simulation();
    if extent == Extent::UntilViolation {
        simulation = simulation
            .always(STOP, |outside| outside.world.lock().findings.violations().is_empty());
    }
    let report = internal::run(simulation, plan.clone(), extent == Extent::Traced);
    let shared = latest.lock().clone();
    let world = shared.lock();
    let mut violations = world.findings.violations().to_vec();
    violations.extend(report.violation.clone().filter(|violation| violation.invariant != STOP));
    let run = Run {
        violation: violations.first().map(ToString::to_string),
        timeline: world.findings.timeline().to_vec(),
        pods: world.pods.created(),
        calls: world.data.calls(),
        longest_pause: world.data.longest_pause(),
    };
    Survey { run, violations, actions: world.findings.actions().clone(), report }
}

/// Reduces `plan` to the options and faults with which it still violates `claim`, in about `runs` runs.
#[must_use]
pub fn minimise(plan: &Plan<()>, claim: &str, runs: u64) -> Option<Found<()>> {
    let wanted = claim.to_owned();
    let check = move |outside: &Outside| outside.world.lock().findings.check(&wanted);
    simulation().0.check(claim, check).minimise_runs(runs).plan(plan.clone()).found
}

/// The simulation, and the world of its latest run.
fn simulation() -> (Simulation<Outside>, Arc<Mutex<Shared>>) {
    let latest = Arc::new(Mutex::new(Shared::default()));
    let outside = {
        let latest = Arc::clone(&latest);
        move || {
            let world = Shared::default();
            *latest.lock() = world.clone();
            Outside { world, has_begun: false }
        }
    };
    let pod = {
        let latest = Arc::clone(&latest);
        move |me| service::run_container(me, latest.lock().clone())
    };
    let console = {
        let latest = Arc::clone(&latest);
        move |me| service::run_console(me, latest.lock().clone())
    };
    let simulation = quorate_sim::service(SEATS, outside, pod)
        .clients(1, console)
        .options(OPTIONS)
        .lasting(FAULTS_LAST)
        .stop_within(world::GRACE_PERIOD)
        .settle_within(RUN_MAX)
        .all_processes_return()
        .finally("the operator finishes", |outside| outside.world.lock().is_finished);
    (internal::directed(simulation), latest)
}

/// The outside world as the simulator sees it. The processes share its memory, so that their reports are exact.
#[derive(Debug)]
struct Outside {
    world: Shared,
    has_begun: bool,
}

impl Director for Outside {
    fn tick(&mut self, stage: &Stage<'_>) {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.world.lock().begin(stage);
            tokio::spawn(operator::play(self.world.clone()));
        }
        self.world.lock().tick(stage);
    }

    fn take_cues(&mut self) -> Vec<Cue> {
        self.world.lock().take_cues()
    }
}

const FAULTS_LAST: Duration = Duration::from_secs(40);

/// Every wait of the operator has a deadline of its own, so this is only a last resort.
const RUN_MAX: Duration = Duration::from_secs(3_600);
