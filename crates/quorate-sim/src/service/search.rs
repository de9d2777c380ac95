//! Runs the seeds in a thread of their own, and explains the first violation.

use std::cell::Cell;
use std::fmt::Write as _;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Once};
use std::time::Duration;
use std::{panic, thread};

use quorate_core::{choose_mutant, chosen_mutant};

use super::Test;
use super::watch::{Progress, Watch};
use super::world::ServiceWorld;
use crate::{
    Found, Goal, Hunt, Minimised, Minimiser, OperationOutcome, Plan, Report, Seat, Sim, TraceEvent,
    TraceKind, Violation,
};

/// A step of a process takes microseconds. One that takes five of these looks never ends.
const LOOK: Duration = Duration::from_secs(1);
const LOOKS_MAX: u32 = 5;

/// Runs the `plan` of each seed until a condition is violated.
pub(super) fn search(
    test: Test,
    seeds: Box<dyn Iterator<Item = u64> + Send>,
    plan: Arc<dyn Fn(u64) -> Plan<()> + Send + Sync>,
) -> Hunt<()> {
    let processes = test.processes;
    assert!((1..=Seat::COUNT_MAX).contains(&processes), "a simulation has 1 to 64 processes");
    let watch = Arc::new(Watch::default());
    let (sender, result) = mpsc::channel();
    let worker = {
        let watch = Arc::clone(&watch);
        let (mutant, plan) = (chosen_mutant(), Arc::clone(&plan));
        let plans = seeds.map(move |seed| plan(seed));
        let work = move || {
            choose_mutant(mutant.as_deref());
            drop(sender.send(Runner { test: &test, watch: &watch }.hunt(plans)));
        };
        thread::Builder::new().name("simulation".to_owned()).spawn(work)
    };
    let worker = worker.expect("the simulation needs a thread");
    let (mut last, mut looks) = (watch.progress(), 0);
    loop {
        match result.recv_timeout(LOOK) {
            Ok(hunt) => return hunt,
            Err(RecvTimeoutError::Disconnected) => {
                let ended = worker.join().expect_err("a thread without a result has panicked");
                panic::resume_unwind(ended);
            }
            Err(RecvTimeoutError::Timeout) => {
                let progress = watch.progress();
                looks = if progress == last { looks + 1 } else { 0 };
                last = progress;
                if looks == LOOKS_MAX {
                    // The thread cannot be stopped. It ends with the test program.
                    return stuck(progress, plan(progress.seed));
                }
            }
        }
    }
}

/// Runs the plans of one simulation.
struct Runner<'a> {
    test: &'a Test,
    watch: &'a Arc<Watch>,
}

impl<'a> Runner<'a> {
    fn hunt(&self, plans: impl Iterator<Item = Plan<()>>) -> Hunt<()> {
        let mut hunt = Hunt::default();
        for whole in plans {
            self.watch.run(whole.seed);
            let report = self.sim(&whole).run_caught().0;
            hunt.add(&report);
            if let Some(violation) = report.violation.clone() {
                hunt.found = Some(self.explain(whole, &report, violation));
                break;
            }
        }
        hunt
    }

    fn sim<'p>(&self, plan: &'p Plan<()>) -> Sim<'p, ServiceWorld<'a>> {
        Sim::new(ServiceWorld::new(self.test, self.watch, plan), plan)
    }

    /// Runs a plan with a trace and the logs of the processes.
    fn traced(&self, plan: &Plan<()>) -> Report {
        self.watch.trace(true);
        let report = self.sim(plan).with_trace().run_caught().0;
        self.watch.trace(false);
        report
    }

    /// Reduces a failing plan, if its run can be repeated.
    fn explain(&self, whole: Plan<()>, first: &Report, mut violation: Violation) -> Found<()> {
        if self.watch.progress().threads().is_some() {
            return unreduced(whole, violation, first.nanos, Vec::new());
        }
        let second = self.traced(&whole);
        if is_same(first, &second)
            && let Some((small, trace)) = self.reduce(&whole)
        {
            return Found { whole, small, trace: readable(trace) };
        }
        violation.message += CHANCE;
        let third = self.traced(&whole);
        let mut both = second.trace.iter().zip(&third.trace);
        if let Some((one, other)) = both.find(|(one, other)| one != other) {
            let _ = write!(violation.message, " First difference: `{one}` and `{other}`.");
        }
        unreduced(whole, violation, first.nanos, readable(second.trace))
    }

    /// The reduced plan and its trace; `None` if it does not fail each time.
    fn reduce(&self, whole: &Plan<()>) -> Option<(Minimised<()>, Vec<TraceEvent>)> {
        quieten_panics();
        let run = |plan: &Plan<()>| {
            // Conditions may rest on the number of processes.
            if plan.nodes == whole.nodes {
                self.sim(plan).run_caught().0
            } else {
                Report::default()
            }
        };
        let small =
            Minimiser::new(run).runs_max(self.test.minimise_runs).goal(GOAL).minimise(whole)?;
        let last = self.traced(&small.plan);
        let fails = last.violation.is_some_and(|it| it.invariant == small.violation.invariant);
        fails.then_some((small, last.trace))
    }
}

thread_local! {
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Prints no further panic of this thread: a reduction repeats the same panic hundreds of times.
fn quieten_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !IS_QUIET.get() {
                print(panic);
            }
        }));
    });
    IS_QUIET.set(true);
}

const CHANCE: &str = "\nThe same seed runs differently each time, so the run was not reduced. Usual \
    causes: the order of a `HashMap`, `select!` without `biased`, `std::time` in place of \
    `tokio::time`, and random numbers without `Me::seed`.";

fn is_same(one: &Report, other: &Report) -> bool {
    let invariant = |report: &Report| report.violation.as_ref().map(|it| it.invariant.clone());
    one.hash == other.hash && invariant(one) == invariant(other)
}

/// Describes a step that does not end.
fn stuck(progress: Progress, plan: Plan<()>) -> Hunt<()> {
    let Progress { runs, seat, .. } = progress;
    let violation = progress.threads().unwrap_or_else(|| {
        let name = seat.map_or_else(|| "a process".to_owned(), |seat| seat.to_string());
        let text = format!("{name} runs without ever waiting: look for a loop without `.await`");
        Violation::new("endless loop", text)
    });
    let found = unreduced(plan, violation, 0, Vec::new());
    Hunt { runs, found: Some(found), ..Hunt::default() }
}

/// A violation with its whole plan.
fn unreduced(
    whole: Plan<()>,
    violation: Violation,
    nanos: u64,
    trace: Vec<TraceEvent>,
) -> Found<()> {
    let small = Minimised { plan: whole.clone(), violation, nanos, runs: 0, is_unfinished: true };
    Found { whole, small, trace }
}

/// When the minimiser may stop early.
const GOAL: Goal = Goal { faults: 2, operations: 0 };

/// The trace without the engine's own messages, and with the answers under the names of their
/// calls.
fn readable(trace: Vec<TraceEvent>) -> Vec<TraceEvent> {
    let ended = |operation, outcome, label: &str| {
        Some(TraceKind::Ended { operation, outcome, label: label.to_owned() })
    };
    let readable = |TraceEvent { at, what }| {
        let what = match what {
            TraceKind::Asked { request, .. } => {
                ended(request, OperationOutcome::Ok, "the answer arrives")
            }
            TraceKind::Refused { request, .. } => {
                ended(request, OperationOutcome::Unknown, "the answer finds no process")
            }
            TraceKind::Answered { .. }
            | TraceKind::Connected { .. }
            | TraceKind::Disconnected { .. }
            | TraceKind::Sent { .. }
            | TraceKind::Arrived { .. }
            | TraceKind::Missed { .. }
            | TraceKind::Disk { .. } => None,
            what => Some(what),
        }?;
        Some(TraceEvent { at, what })
    };
    trace.into_iter().filter_map(readable).collect()
}
