//! Runs one seed or one plan, and reports the outcome.

use quorate_core::internal::shrink_limits;
use quorate_sim_engine::{Plan, Report, Sim, Tally, TraceEvent, Violation};

use crate::campaign::profile::Profile;
use crate::clients::operation::KvOperation;
use crate::settings::{FLIPPED_VALUES, STREAMED};
use crate::world::Cluster;

/// The outcome of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// A hash of all events in order.
    pub hash: u128,
    /// The number of events.
    pub events: u64,
    /// The simulated time, in nanoseconds.
    pub nanos: u64,
    /// Counts of faults, of pairs of a fault and an operation, and of coverage marks.
    pub tally: Tally,
    /// How often each invariant was checked.
    pub checked: Vec<(&'static str, u64)>,
    /// Times from the loss of a leader to the next confirmed write, in nanoseconds.
    pub failovers: Vec<u64>,
    /// Whether the linearizability checker ran out of steps before it had a verdict.
    pub is_undecided: bool,
    /// Whether the run ended early because a disk lost more than any promise covers.
    pub is_beyond: bool,
    /// The violation, if there was one.
    pub failure: Option<Failure>,
}

/// A broken invariant, with all that is needed to reproduce it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// The id of the invariant, such as `E1`; `panic` if the code of a node panicked.
    pub invariant: String,
    /// The observation that contradicts the invariant.
    pub message: String,
    /// The simulated time of the violation, in nanoseconds.
    pub nanos: u64,
    /// The plan. Store it in a file to run it again.
    pub plan: Plan<KvOperation>,
    /// The last lines of the trace.
    pub tail: Vec<String>,
}

/// How many trace lines a failure has.
const TAIL: usize = 200;

/// Runs the plan of `seed`.
#[must_use]
pub fn run_seed(seed: u64, profile: &Profile) -> Outcome {
    run_plan(&profile.plan(seed), profile)
}

/// Runs `plan`. A panic in the code of a node is a failure like any other. A failing run is
/// repeated to record its trace.
#[must_use]
pub fn run_plan(plan: &Plan<KvOperation>, profile: &Profile) -> Outcome {
    let mut outcome = run_once(plan, profile, 0);
    if outcome.failure.is_some() {
        outcome = run_once(plan, profile, TAIL);
    }
    outcome
}

/// Runs `plan` with a complete trace.
#[must_use]
pub fn trace_plan(plan: &Plan<KvOperation>, profile: &Profile) -> (Outcome, Vec<TraceEvent>) {
    let (mut report, cluster) = run_world(plan, profile, usize::MAX);
    let trace = std::mem::take(&mut report.trace);
    (summarise(plan, report, &cluster), trace)
}

fn run_once(plan: &Plan<KvOperation>, profile: &Profile, tail: usize) -> Outcome {
    let (report, cluster) = run_world(plan, profile, tail);
    summarise(plan, report, &cluster)
}

/// Runs `plan` and keeps the last `tail` records of the trace. A panic in the code of a node is a
/// violation.
pub(crate) fn run_world(
    plan: &Plan<KvOperation>,
    profile: &Profile,
    tail: usize,
) -> (Report, Cluster) {
    let switches = [(STREAMED, "small-snapshots"), (FLIPPED_VALUES, "flipped-values")];
    let on = switches.into_iter().filter(|(bit, _)| plan.variant & bit != 0);
    shrink_limits(on.map(|(_, name)| name).collect());
    let sim = Sim::new(Cluster::new(plan), plan).with_event_limit(profile.events_max);
    let ended = if tail > 0 { sim.with_tail(tail).run_caught() } else { sim.run_caught() };
    shrink_limits(Vec::new());
    ended
}

fn summarise(plan: &Plan<KvOperation>, report: Report, cluster: &Cluster) -> Outcome {
    let failure = report.violation.map(|Violation { invariant, message }| Failure {
        seed: plan.seed,
        invariant,
        message,
        nanos: report.nanos,
        plan: plan.clone(),
        tail: report.trace.iter().map(ToString::to_string).collect(),
    });
    Outcome {
        seed: plan.seed,
        hash: report.hash,
        events: report.events,
        nanos: report.nanos,
        tally: report.tally,
        checked: cluster.checks.counts().collect(),
        failovers: cluster.failovers.times.clone(),
        is_undecided: cluster.is_undecided,
        is_beyond: report.is_beyond,
        failure,
    }
}
