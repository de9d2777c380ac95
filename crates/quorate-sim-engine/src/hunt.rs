//! [`hunt()`]: runs plans until one fails, and minimises that plan.

use std::fmt;

use crate::context::Tally;
use crate::fault_kind::FaultKind;
use crate::minimise::{Minimised, Minimiser};
use crate::plan::Plan;
use crate::report::Report;
use crate::sim::Sim;
use crate::timeline::Timeline;
use crate::trace::event::{OperationOutcome, TraceEvent, TraceKind};
use crate::world::World;

/// The result of [`hunt()`]. Its `Display` text is a summary.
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

/// Runs each plan in a new world until one violates an invariant. Minimises that plan and records
/// the trace of its run.
///
/// # Panics
///
/// If a failing plan does not fail again. Then the world depends on something other than its plan.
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
            hunt.found = Some(Found { whole, small, trace });
            break;
        }
    }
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
    #[doc(hidden)]
    pub fn add(&mut self, report: &Report) {
        self.runs += 1;
        self.events += report.events;
        self.nanos += u128::from(report.nanos);
        self.tally.add(&report.tally);
    }
}

/// How many trace records the summary shows.
const TAIL: usize = 20;

/// How many earlier operations with an unknown outcome it shows, because those often cause a failure.
const UNKNOWN_MAX: usize = 5;

impl<O> fmt::Display for Hunt<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hours = self.nanos as f64 / 3.6e12;
        writeln!(f, "{} runs, {hours:.1} simulated hours, {} events", self.runs, self.events)?;
        let struck = FaultKind::supported().filter(|kind| self.tally.faults.of(*kind) > 0);
        let struck = struck
            .map(|kind| format!("{} ({}) {}", kind.name(), kind.id(), self.tally.faults.of(kind)));
        write!(f, "faults: {}", struck.collect::<Vec<_>>().join(", "))?;
        if !self.tally.coverage.is_empty() {
            let covered = self.tally.coverage.iter().map(|(what, count)| format!("{what} {count}"));
            write!(f, "\ncoverage: {}", covered.collect::<Vec<_>>().join(", "))?;
        }
        match &self.found {
            Some(found) => write!(f, "\n{found}"),
            None => write!(f, "\nno invariant was violated"),
        }
    }
}

impl<O> fmt::Display for Found<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { whole, small, trace } = self;
        writeln!(f, "seed {} violated an invariant: {}", whole.seed, small.violation)?;
        let part = &small.plan;
        write!(
            f,
            "minimised: nodes {} -> {}, faults {} -> {}, operations {} -> {}; faults and last records:",
            whole.nodes,
            part.nodes,
            whole.faults.len(),
            part.faults.len(),
            whole.operations.len(),
            part.operations.len()
        )?;
        let (earlier, last) = trace.split_at(trace.len().saturating_sub(TAIL));
        let is_unknown = |event: &TraceEvent| {
            matches!(event.what, TraceKind::Ended { outcome: OperationOutcome::Unknown, .. })
        };
        let mut unknown_left = earlier.iter().filter(|event| is_unknown(event)).count();
        for event in earlier {
            let is_shown = if is_unknown(event) {
                unknown_left -= 1;
                unknown_left < UNKNOWN_MAX
            } else {
                matches!(event.what, TraceKind::FaultBegan { .. } | TraceKind::LeftOut { .. })
            };
            if is_shown {
                write!(f, "\n{event}")?;
            }
        }
        for event in last {
            write!(f, "\n{event}")?;
        }
        Ok(())
    }
}
