//! Runs the seeds in a thread of their own, and explains the first violation.

use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{panic, thread};

use quorate_core::internal::shrink_limits;
use quorate_core::{choose_mutant, chosen_mutant};
use quorate_sim_engine::{
    Found, Goal, Hunt, Minimised, Minimiser, Plan, Report, Seat, Sim, TraceEvent, Violation,
};

use super::fault_plan::{SECOND, Variant};
use super::timeline::readable;
use super::watchdog::{Progress, Watch};
use super::world::{
    CLUSTER_CALLS, CONNECTIONS, CONNECTS, EXITS, OUTSIDE_CALLS, STARTS, ServiceWorld,
};
use super::{Test, panics};

/// How often the watchdog checks for progress. A step of a process takes microseconds, so one that is still running
/// after five checks is an endless loop.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const STUCK_POLLS_MAX: u32 = 5;

/// Runs the `plan` of each seed until a condition is violated.
pub(super) fn search(
    test: Test,
    seeds: Box<dyn Iterator<Item = u64> + Send>,
    plan: Arc<dyn Fn(u64) -> Plan<()> + Send + Sync>,
    checks_coverage: bool,
) -> Hunt<()> {
    let plans = {
        let plan = Arc::clone(&plan);
        seeds.map(move |seed| plan(seed))
    };
    let hunt = supervise(test, move |runner| runner.hunt(plans, checks_coverage));
    let hunt = hunt.unwrap_or_else(|progress| {
        let found = unreduced(plan(progress.seed), endless_loop(progress), 0, Vec::new());
        Hunt { runs: progress.runs, found: Some(found), ..Hunt::default() }
    });
    if let Some(found) = &hunt.found {
        // If saving fails, the report omits the paths.
        let _ = found.save(found.small.plan.to_toml().ok().as_deref());
    }
    hunt
}

/// Runs `plan`, and reports a failure as it is.
pub(super) fn run_once(test: Test, plan: Plan<()>, is_traced: bool) -> Report {
    let seed = plan.seed;
    let report = supervise(test, move |runner| {
        runner.watch.run(seed);
        let report = runner.run(&plan, if is_traced { Run::Traced } else { Run::Plain });
        Report { trace: readable(report.trace), ..report }
    });
    report.unwrap_or_else(|progress| Report {
        seed,
        violation: Some(endless_loop(progress)),
        ..Report::default()
    })
}

/// Does `work` in a thread of its own. The error is its progress, if a step of a process doesn't end.
fn supervise<T: Send + 'static>(
    test: Test,
    work: impl FnOnce(Runner<'_>) -> T + Send + 'static,
) -> Result<T, Progress> {
    assert!(
        test.shape.processes > 0 && test.shape.seats() <= Seat::COUNT_MAX,
        "a simulation has 1 to 64 processes"
    );
    panics::install_hook();
    let watch = Arc::new(Watch::default());
    let (sender, result) = mpsc::channel();
    let worker = {
        let watch = Arc::clone(&watch);
        let mutant = chosen_mutant();
        let work = move || {
            choose_mutant(mutant.as_deref());
            let _observing = tracing::subscriber::set_default(watch.log.clone());
            drop(sender.send(work(Runner { test: &test, watch: &watch })));
        };
        thread::Builder::new().name("simulation".to_owned()).spawn(work)
    };
    let worker = worker.expect("the simulation needs a thread");
    let mut last = watch.progress();
    let mut stuck_polls = 0;
    let mut reducing = 0_u32;
    loop {
        match result.recv_timeout(POLL_INTERVAL) {
            Ok(result) => return Ok(result),
            Err(RecvTimeoutError::Disconnected) => {
                let ended = worker.join().expect_err("a thread without a result has panicked");
                panic::resume_unwind(ended);
            }
            Err(RecvTimeoutError::Timeout) => {
                let progress = watch.progress();
                let is_stuck =
                    progress == last && progress.seat.is_some() && !panics::is_printing();
                stuck_polls = if is_stuck { stuck_polls + 1 } else { 0 };
                last = progress;
                reducing += u32::from(progress.reductions > 0);
                if reducing % 5 == 4 {
                    // Unlike `eprintln!`, this is not captured by the test harness.
                    let Progress { seed, reductions, .. } = progress;
                    let _ = writeln!(
                        std::io::stderr(),
                        "seed {seed} fails; minimising it, {reductions} runs so far"
                    );
                }
                if stuck_polls == STUCK_POLLS_MAX {
                    // The thread cannot be stopped. It ends with the test program.
                    return Err(progress);
                }
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Run {
    Plain,
    /// With a trace and the logs of the processes.
    Traced,
    /// Traced, and checks only that the service starts.
    Rehearsal,
}

/// Runs the plans of one simulation.
struct Runner<'a> {
    test: &'a Test,
    watch: &'a Arc<Watch>,
}

impl Runner<'_> {
    fn hunt(&self, plans: impl Iterator<Item = Plan<()>>, checks_coverage: bool) -> Hunt<()> {
        let mut hunt = Hunt::default();
        let mut first = None;
        for whole in plans {
            self.watch.run(whole.seed);
            let report = self.run(&whole, Run::Plain);
            hunt.add(&report);
            if let Some(violation) = report.violation.clone() {
                hunt.found = Some(self.explain(whole, &report, violation));
                return hunt;
            }
            first.get_or_insert(whole);
        }
        if checks_coverage && let Some(plan) = first {
            hunt.found = self.false_pass(plan, &hunt);
        }
        hunt
    }

    /// Checks whether a hunt passed only because the service never started or never did anything.
    fn false_pass(&self, plan: Plan<()>, hunt: &Hunt<()>) -> Option<Found<()>> {
        let has = |what: &str| hunt.tally.coverage.contains_key(what);
        // A start may fail only after a long timeout.
        let calm_at = if has(EXITS) { 60 * SECOND } else { 10 * SECOND };
        let variant = self.test.shape.options.draw(plan.seed);
        let calm = Plan { faults: Vec::new(), variant, rare: false, calm_at, ..plan };
        let report = self.run(&calm, Run::Rehearsal);
        let idle = if self.test.allows_idle {
            None
        } else if has(CONNECTS) {
            (!has(CONNECTIONS)).then_some(UNCONNECTED)
        } else {
            (!has(OUTSIDE_CALLS) && !has(CLUSTER_CALLS)).then_some(IDLE)
        };
        let is_tolerated =
            |violation: &Violation| violation.invariant == STARTS && self.test.allows_restarts;
        let violation = match report.violation {
            Some(violation) if !is_tolerated(&violation) => violation,
            _ if !panics::are_noticed() => Violation::new("panics are noticed", OTHER_HOOK),
            _ => Violation::new("the service works", idle?),
        };
        Some(unreduced(calm, violation, report.nanos, readable(report.trace)))
    }

    fn run(&self, plan: &Plan<()>, kind: Run) -> Report {
        self.watch.log.begin_run(kind != Run::Plain);
        shrink_limits(self.test.shape.options.on_in(plan));
        let world = ServiceWorld::new(self.test, self.watch, plan, kind == Run::Rehearsal);
        let mut sim = Sim::new(world, plan);
        if kind != Run::Plain {
            sim = sim.with_trace();
        }
        sim.run_caught().0
    }

    fn traced(&self, plan: &Plan<()>) -> Report {
        self.run(plan, Run::Traced)
    }

    /// Minimises a failing plan, if its run is reproducible.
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
        violation.message += NONDETERMINISTIC;
        let third = self.traced(&whole);
        let mut both = second.trace.iter().zip(&third.trace);
        if let Some((one, other)) = both.find(|(one, other)| one != other) {
            let _ = write!(violation.message, " First difference: `{one}` and `{other}`.");
        }
        unreduced(whole, violation, first.nanos, readable(second.trace))
    }

    /// Returns the minimised plan and its trace, or `None` if it doesn't fail reliably.
    fn reduce(&self, whole: &Plan<()>) -> Option<(Minimised<()>, Vec<TraceEvent>)> {
        panics::quieten();
        let run = |plan: &Plan<()>| {
            // Conditions may depend on the number of processes.
            if plan.nodes == whole.nodes {
                self.watch.reduce();
                self.run(plan, Run::Plain)
            } else {
                Report::default()
            }
        };
        let simple = self.simplify(whole, run);
        let small =
            Minimiser::new(run).runs_max(self.test.minimise_runs).goal(GOAL).minimise(&simple)?;
        let last = self.traced(&small.plan);
        let fails = last.violation.is_some_and(|it| it.invariant == small.violation.invariant);
        fails.then_some((small, last.trace))
    }

    /// Turns off the options and variants that a failure doesn't need. The minimiser knows only the list of faults.
    fn simplify(&self, whole: &Plan<()>, run: impl Fn(&Plan<()>) -> Report) -> Plan<()> {
        let mut simple = whole.clone();
        if self.test.minimise_runs == 0 {
            return simple;
        }
        let broken = |plan: &Plan<()>| run(plan).violation.map(|it| it.invariant);
        let wanted = broken(whole);
        let options = self.test.shape.options;
        let option_bits = options.on_in(whole).into_iter().map(|name| options.bit(name));
        let variants = [Variant::WrongClocks, Variant::Bootstrap, Variant::NoDatagrams];
        let variant_bits = variants.into_iter().filter(|it| it.is_in(whole)).map(|it| it as u64);
        for bit in option_bits.chain(variant_bits) {
            let without = Plan { variant: simple.variant & !bit, ..simple.clone() };
            if broken(&without) == wanted {
                simple = without;
            }
        }
        simple
    }
}

const IDLE: &str = "in no run did the service call the outside world or quorate. If that is intended, call `allow_idle`";

const UNCONNECTED: &str =
    "in no run did `Me::connect` succeed. Check its peer and port, or call `allow_idle`";

const NONDETERMINISTIC: &str = "\nThe same seed runs differently each time, so the run was not reduced. Build with \
    RUSTFLAGS=\"--cfg tokio_unstable\", which lets the simulator seed `select!` and `watch` channels; quorate uses \
    those, too. If that doesn't help, look for the order of a `HashMap`, `std::time` in place of `tokio::time`, and \
    random numbers without `Me::seed`.";

fn is_same(one: &Report, other: &Report) -> bool {
    let invariant = |report: &Report| report.violation.as_ref().map(|it| it.invariant.clone());
    one.hash == other.hash && invariant(one) == invariant(other)
}

/// Describes a step that does not end.
fn endless_loop(progress: Progress) -> Violation {
    progress.threads().unwrap_or_else(|| {
        let name = progress.seat.map_or_else(|| "a process".to_owned(), |seat| seat.to_string());
        let text = format!("{name} runs without ever waiting: look for a loop without `.await`");
        Violation::new("endless loop", text)
    })
}

/// Reports a violation with the original plan, without minimising it.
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

const OTHER_HOOK: &str = "`std::panic::set_hook` has replaced the simulator's hook, so a task could panic unnoticed. Set your hook \
    outside of the simulated code, or let it call the previous one.";
