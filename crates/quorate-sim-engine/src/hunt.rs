//! [`hunt()`]: runs plans until one fails, and minimises that plan.

use crate::context::Tally;
use crate::minimise::{Minimised, Minimiser};
use crate::plan::Plan;
use crate::report::Report;
use crate::sim::Sim;
use crate::timeline::Timeline;
use crate::trace::event::TraceEvent;
use crate::world::World;

/// The result of [`hunt()`]. Its `Display` text is a report, which begins with the verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hunt<O> {
    /// How many plans were run.
    pub runs: u64,
    /// The number of events in all runs.
    pub events: u64,
    /// The simulated time of all runs, in nanoseconds.
    pub nanos: u128,
    /// The counters of all runs.
    pub tally: Tally,
    /// The first violation of an invariant, with its minimised plan.
    pub found: Option<Found<O>>,
}

/// A minimised run that violates an invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found<O> {
    /// The original failing plan.
    pub whole: Plan<O>,
    /// The minimised plan.
    pub small: Minimised<O>,
    /// The trace of the minimised run.
    pub trace: Vec<TraceEvent>,
}

impl<O> Found<O> {
    /// The minimised run as an HTML page: see [`Timeline::to_html`].
    #[must_use]
    pub fn to_html(&self) -> String {
        Timeline::new(&self.small.plan, &self.trace).to_html()
    }
}

/// Runs each plan in a new world until one violates an invariant. Minimises that plan, records
/// the trace of its run, and writes that to `target/sim`.
///
/// # Panics
///
/// If `plans` is empty, or if a failing plan does not fail again because the world depends on something else.
///
/// # Example
///
/// In this example a node keeps a counter in memory only, and loses it in a crash:
///
/// ```
/// use quorate_core::Instant;
/// use quorate_sim_engine::*;
///
/// struct Forgetful(u64);
/// impl Program for Forgetful {
///     type Request = ();
///     type Answer = u64;
///     fn input(&mut self, _: Instant, input: Input<'_, ()>, out: &mut Effects<u64>) {
///         if let Input::Request { id, .. } = input {
///             self.0 += 1;
///             out.reply(id, self.0);
///         }
///     }
///     fn wake(&mut self, _: Instant, _: &mut Effects<u64>) {}
///     fn deadline(&self) -> Option<Instant> { None }
/// }
///
/// #[derive(Default)]
/// struct Counting { last: u64, repeated: bool }
/// impl World for Counting {
///     type Program = Forgetful;
///     type Operation = (); // a client operation: here there is only one kind
///     fn boot(&mut self, _: Boot, _: &mut Effects<u64>) -> Result<Forgetful, BootRefused> {
///         Ok(Forgetful(0))
///     }
///     fn operation(&mut self, index: u32, (): &(), cx: &mut Context<()>) {
///         cx.ask(Seat(0), index.into(), ());
///     }
///     fn answered(&mut self, _: u64, answer: u64, _: &mut Context<()>) {
///         self.repeated |= answer <= self.last;
///         self.last = answer;
///     }
///     fn finished(&mut self) -> Result<(), Violation> {
///         if self.repeated { Err(Violation::new("C1", "a count was repeated")) } else { Ok(()) }
///     }
/// }
///
/// let plans = (0..50).map(|seed| {
///     let mut plan: Plan<()> = Swarm::default().plan(seed);
///     let at = (0..100).map(|n| n * 100_000_000);
///     plan.operations = at.map(|at| PlannedOperation { at, operation: () }).collect();
///     plan
/// });
/// let hunt = hunt(plans, |_| Counting::default());
/// let found = hunt.found.expect("some seed crashes the node");
/// let small = &found.small.plan;
/// assert_eq!((small.faults.len(), small.operations.len()), (1, 2));
/// assert!(found.to_html().contains("C1"));
/// ```
pub fn hunt<W>(
    plans: impl IntoIterator<Item = Plan<W::Operation>>,
    world: impl Fn(&Plan<W::Operation>) -> W,
) -> Hunt<W::Operation>
where
    W: World,
    W::Operation: Clone + PartialEq,
{
    let run = |plan: &Plan<W::Operation>| Sim::new(world(plan), plan).run_caught().0;
    let mut hunt = Hunt::default();
    for whole in plans {
        let report = run(&whole);
        hunt.add(&report);
        if report.violation.is_some() {
            let small = Minimiser::new(run).runs_max(RUNS_MAX).minimise(&whole);
            let small = small.expect("a failing plan must fail again: the world depends on something other than its plan");
            let trace = Sim::new(world(&small.plan), &small.plan).with_trace().run_caught().0.trace;
            let found = Found { whole, small, trace };
            // If saving fails, the report omits the paths.
            let _ = found.save(None);
            hunt.found = Some(found);
            break;
        }
    }
    assert!(hunt.runs > 0, "there is no plan, so nothing would be tested");
    hunt
}

/// The most runs of the minimiser: some seconds for a small world.
const RUNS_MAX: u64 = 5_000;

impl<O> Default for Hunt<O> {
    fn default() -> Self {
        Self { runs: 0, events: 0, nanos: 0, tally: Tally::default(), found: None }
    }
}

impl<O> Hunt<O> {
    /// Counts a run.
    pub fn add(&mut self, report: &Report) {
        self.runs += 1;
        self.events += report.events;
        self.nanos += u128::from(report.nanos);
        self.tally.add(&report.tally);
    }
}
