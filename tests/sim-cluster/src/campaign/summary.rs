//! Runs many seeds and adds up their outcomes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use quorate_sim_engine::{FaultKind, Tally, World as _};

use crate::campaign::coverage_marks::MARKS;
use crate::campaign::profile::Profile;
use crate::campaign::runner::{Outcome, run_seed};
use crate::checks::CHECKED;
use crate::clients::operation::KINDS;
use crate::world::Cluster;

/// The sum of many outcomes.
#[derive(Debug, Clone, Default)]
pub struct Summary {
    /// The number of runs.
    pub seeds: u64,
    /// The number of events.
    pub events: u64,
    /// The simulated time of all runs, in nanoseconds.
    pub nanos: u128,
    /// Counts of faults, of pairs of a fault and an operation, and of coverage marks.
    pub tally: Tally,
    /// How often each invariant was checked.
    pub checked: BTreeMap<&'static str, u64>,
    /// Times from the loss of a leader to the next confirmed write, in nanoseconds.
    pub failovers: Vec<u64>,
    /// Histories for which the linearizability checker had no verdict within its steps.
    pub undecided: u64,
    /// Runs that ended early because a disk lost more than any promise covers.
    pub beyond: u64,
}

impl Summary {
    /// Adds an outcome.
    pub fn add(&mut self, outcome: &Outcome) {
        self.seeds += 1;
        self.events += outcome.events;
        self.nanos += u128::from(outcome.nanos);
        self.tally.add(&outcome.tally);
        for (invariant, count) in &outcome.checked {
            *self.checked.entry(invariant).or_default() += count;
        }
        self.failovers.extend(&outcome.failovers);
        self.undecided += u64::from(outcome.is_undecided);
        self.beyond += u64::from(outcome.is_beyond);
    }

    /// Adds another sum.
    pub fn merge(&mut self, other: &Self) {
        self.seeds += other.seeds;
        self.events += other.events;
        self.nanos += other.nanos;
        self.tally.add(&other.tally);
        for (invariant, count) in &other.checked {
            *self.checked.entry(invariant).or_default() += count;
        }
        self.failovers.extend(&other.failovers);
        self.undecided += other.undecided;
        self.beyond += other.beyond;
    }

    /// The simulated time in hours.
    #[must_use]
    pub fn hours(&self) -> f64 {
        self.nanos as f64 / 3.6e12
    }

    /// How many pairs of a fault and an operation occurred, and how many there are.
    #[must_use]
    pub fn pairs(&self) -> (usize, usize) {
        let met = self.tally.pairs.values().map(|bits| bits.count_ones() as usize).sum();
        (met, FaultKind::supported().count() * KINDS.len())
    }

    /// The pairs of a fault and an operation that did not occur.
    #[must_use]
    pub fn missing_pairs(&self) -> Vec<(FaultKind, &'static str)> {
        let met = |kind: &FaultKind| self.tally.pairs.get(kind).copied().unwrap_or_default();
        let missing = |kind: FaultKind| {
            let operations = Cluster::OPERATIONS.iter().enumerate();
            operations
                .filter(move |(place, _)| met(&kind) >> place & 1 == 0)
                .map(move |(_, name)| (kind, *name))
        };
        FaultKind::supported().flat_map(missing).collect()
    }

    /// The coverage marks that a campaign should reach.
    #[must_use]
    pub const fn marks() -> &'static [&'static str] {
        MARKS
    }

    /// The given percentile of all failover times, in nanoseconds; `None` if there was no failover.
    #[must_use]
    pub fn failover(&self, percent: usize) -> Option<u64> {
        let mut times = self.failovers.clone();
        let place = (times.len() * percent).div_ceil(100).max(1) - 1;
        (place < times.len()).then(|| *times.select_nth_unstable(place).1)
    }

    /// The checked invariants, in the order of reports.
    #[must_use]
    pub const fn invariants() -> &'static [&'static str] {
        &CHECKED
    }
}

/// Runs one seed after the other until `next` returns `None`. Calls `done` after each run; if
/// `done` returns `false`, no further seed is run.
pub fn run_seeds(
    profile: &Profile,
    mut next: impl FnMut() -> Option<u64>,
    mut done: impl FnMut(&Outcome) -> bool,
) -> Summary {
    let mut summary = Summary::default();
    while let Some(seed) = next() {
        let outcome = run_seed(seed, profile);
        summary.add(&outcome);
        if !done(&outcome) {
            break;
        }
    }
    summary
}

/// Runs seeds on `jobs` threads until `next` returns `None`. Calls `done` after each run, on the
/// thread of that run; if `done` returns `false`, each thread ends after its current seed.
///
/// `begin` is called once on every thread, before its first seed: seeded bugs are activated per
/// thread.
pub fn run_parallel(
    profile: &Profile,
    jobs: usize,
    begin: impl Fn() + Sync,
    next: impl Fn() -> Option<u64> + Sync,
    done: impl Fn(&Outcome) -> bool + Sync,
) -> Summary {
    let is_over = AtomicBool::new(false);
    let work = || {
        begin();
        let next = || if is_over.load(Ordering::Relaxed) { None } else { next() };
        run_seeds(profile, next, |outcome| {
            let goes_on = done(outcome);
            is_over.fetch_or(!goes_on, Ordering::Relaxed);
            goes_on
        })
    };
    let mut summary = Summary::default();
    thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs.max(1)).map(|_| scope.spawn(work)).collect();
        for thread in threads {
            // Panics of nodes are caught inside the run. This panic comes from `begin`, `next` or
            // `done`.
            match thread.join() {
                Ok(part) => summary.merge(&part),
                Err(payload) => std::panic::resume_unwind(payload),
            }
        }
    });
    summary
}
