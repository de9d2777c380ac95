//! [`Minimiser`]: shrinks a failing plan (delta debugging).

mod arguments;
mod best_plan;
mod delta_debugging;
mod sample;
mod subsets;
mod times;

use std::fmt;

use crate::plan::Plan;
use crate::report::Report;
use crate::world::Violation;

/// Shrinks a failing plan: removes the faults, operations and nodes that the violation does not
/// need, and simplifies the rest.
///
/// Every removal changes all random draws that follow, so a smaller plan may fail only with other
/// random numbers. The minimiser therefore tries several values of [`Plan::dice`]. With a limit on
/// the number of runs, equal plans give equal results on every machine; with a time limit they do
/// not.
///
/// # Example
///
/// An example with a bug that any fault triggers:
///
/// ```
/// use quorate_sim_engine::{Minimiser, Plan, Report, Swarm, Violation};
///
/// let plan: Plan<()> = Swarm::default().plan(7);
/// let run = |plan: &Plan<()>| Report {
///     violation: (!plan.faults.is_empty()).then(|| Violation::new("X", "a fault occurred")),
///     nanos: plan.faults.first().map_or(plan.calm_at, |fault| fault.at),
///     ..Report::default()
/// };
/// let small = Minimiser::new(run).runs_max(200).minimise(&plan).expect("it fails");
/// assert_eq!(small.plan.faults.len(), 1);
/// ```
pub struct Minimiser<'a, O> {
    run: Run<'a, O>,
    simpler: Simpler<'a, O>,
    goes_on: GoesOn<'a>,
    runs_max: u64,
    goal: Goal,
}

/// Runs a plan.
type Run<'a, O> = Box<dyn FnMut(&Plan<O>) -> Report + 'a>;
/// Returns simpler variants of an operation.
type Simpler<'a, O> = Box<dyn Fn(&O) -> Vec<O> + 'a>;
/// Whether to start another run.
type GoesOn<'a> = Box<dyn FnMut() -> bool + 'a>;

/// When a plan is small enough. Until then the minimiser tries more and more random numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Goal {
    /// The most faults.
    pub faults: usize,
    /// The most operations of clients.
    pub operations: usize,
}

/// A minimised plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Minimised<O> {
    /// The plan.
    pub plan: Plan<O>,
    /// The violation of the minimised plan.
    pub violation: Violation,
    /// When the violation occurs, in nanoseconds of simulated time.
    pub nanos: u64,
    /// How many runs the minimiser needed.
    pub runs: u64,
    /// Whether the search ended at its limit, so that the plan may not be minimal.
    pub is_unfinished: bool,
}

impl<O> fmt::Debug for Minimiser<'_, O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Minimiser").field("runs_max", &self.runs_max).finish_non_exhaustive()
    }
}

impl<'a, O: Clone + PartialEq> Minimiser<'a, O> {
    /// `run` runs a plan and reports the result: see [`crate::Sim::run_caught`].
    pub fn new(run: impl FnMut(&Plan<O>) -> Report + 'a) -> Self {
        Self {
            run: Box::new(run),
            simpler: Box::new(|_| Vec::new()),
            goes_on: Box::new(|| true),
            runs_max: 100_000,
            goal: Goal { faults: 5, operations: 10 },
        }
    }

    /// Returns simpler variants of an operation. By default operations are only removed, not
    /// simplified.
    #[must_use]
    pub fn simpler(mut self, simpler: impl Fn(&O) -> Vec<O> + 'a) -> Self {
        self.simpler = Box::new(simpler);
        self
    }

    /// Called before each run; `false` ends the search. By default there is no such limit.
    #[must_use]
    pub fn goes_on(mut self, goes_on: impl FnMut() -> bool + 'a) -> Self {
        self.goes_on = Box::new(goes_on);
        self
    }

    /// The most runs. Default 100,000.
    #[must_use]
    pub const fn runs_max(mut self, runs: u64) -> Self {
        self.runs_max = runs;
        self
    }

    /// When a plan is small enough. Default: five faults and ten operations.
    #[must_use]
    pub const fn goal(mut self, goal: Goal) -> Self {
        self.goal = goal;
        self
    }
}
