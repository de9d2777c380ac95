//! Checks the invariants of each node's membership view after every change.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;

use quorate_core::Instant;

use crate::gossiper::{Belief, MemberRecord};

/// The invariants to check during a simulation and at the end of a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckedInvariants {
    /// M1 to M5, after each step: the records that the step may have changed.
    pub views: bool,
    /// M7: no node is declared dead while its process runs.
    pub no_false_deaths: bool,
    /// M6, M8, M9, at the end of a scenario: all beliefs became right in time.
    pub bounds: bool,
}

impl CheckedInvariants {
    /// No checks, for measurements.
    pub const NONE: Self = Self { views: false, no_false_deaths: false, bounds: false };
    /// All but M7.
    pub const MOST: Self = Self { views: true, no_false_deaths: false, bounds: true };
    /// M1 to M9.
    pub const ALL: Self = Self { views: true, no_false_deaths: true, bounds: true };
}

/// An invariant was violated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct InvariantViolation {
    /// The id of the invariant.
    pub invariant: &'static str,
    /// The seed of the run.
    pub seed: u64,
    /// When the violation occurred, in simulated time.
    pub at: Instant,
    /// A description of the violation.
    pub message: String,
    /// The last changes of the records that are involved, the latest last.
    pub tail: Vec<String>,
}

impl fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { invariant, seed, at, message, tail } = self;
        write!(f, "{invariant} with seed {seed} at {at}: {message}")?;
        for line in tail {
            write!(f, "\n  {line}")?;
        }
        Ok(())
    }
}

/// The last record of each node about each other node, where it ever changed.
#[derive(Debug)]
pub(crate) struct Checks {
    pub(crate) promises: CheckedInvariants,
    suspicion_min: Duration,
    /// By observer, then by subject; `None` if the observer has forgotten the subject.
    views: Vec<BTreeMap<u32, Option<LastRecord>>>,
    /// Each observer started with the first incarnations of all nodes below this number.
    introduced: Vec<u32>,
    tail: VecDeque<RecordChange>,
}

/// A change of the record that `observer` has of `about`.
#[derive(Debug)]
struct RecordChange {
    at: Instant,
    observer: u32,
    about: u32,
    held: MemberRecord,
}

#[derive(Debug, Clone, Copy)]
struct LastRecord {
    held: MemberRecord,
    /// When the member became suspect in this incarnation, if it did.
    suspected_at: Option<Instant>,
}

impl Checks {
    pub(crate) const fn new(promises: CheckedInvariants, suspicion_min: Duration) -> Self {
        Self {
            promises,
            suspicion_min,
            views: Vec::new(),
            introduced: Vec::new(),
            tail: VecDeque::new(),
        }
    }

    /// A process starts. It already knows the first incarnations of all nodes below `introduced`.
    pub(crate) fn started(&mut self, node: u32, introduced: u32) {
        if self.views.len() <= node as usize {
            self.views.resize_with(node as usize + 1, BTreeMap::new);
            self.introduced.resize(node as usize + 1, 0);
        }
        self.views[node as usize].clear();
        self.introduced[node as usize] = introduced;
    }

    /// The last changes in which a node in `of` is the observer or the subject.
    pub(crate) fn tail(&self, of: &[u32]) -> Vec<String> {
        let about = self.tail.iter().filter(|RecordChange { observer, about, .. }| {
            of.contains(observer) || of.contains(about) || of.is_empty()
        });
        let mut lines: Vec<_> = about.rev().take(TAIL_TOLD).collect();
        lines.reverse();
        let line = |RecordChange { at, observer, about, held }: &RecordChange| {
            let MemberRecord { belief, boot, counter } = held;
            format!("{at} n{observer:04}: n{about:04} {belief:?} {boot}.{counter}")
        };
        lines.into_iter().map(line).collect()
    }

    /// Checks M1 to M3 when the record of `observer` about `about` may have changed.
    pub(crate) fn held(
        &mut self,
        now: Instant,
        observer: u32,
        about: u32,
        held: MemberRecord,
    ) -> Result<(), (&'static str, String)> {
        let view = &mut self.views[observer as usize];
        let known = about < self.introduced[observer as usize];
        let before =
            view.get(&about).copied().unwrap_or_else(|| known.then_some(LastRecord::INTRODUCED));
        if before.is_some_and(|before| before.held == held) {
            return Ok(());
        }
        if self.tail.len() >= TAIL_KEPT {
            self.tail.pop_front();
        }
        self.tail.push_back(RecordChange { at: now, observer, about, held });
        let incarnation = |held: MemberRecord| (held.boot, held.counter);
        let same = before.filter(|before| incarnation(before.held) == incarnation(held));
        let suspected_at = same.and_then(|same| same.suspected_at);
        let suspected_at = match held.belief {
            Belief::Unreachable => suspected_at.or(Some(now)),
            Belief::Alive => None,
            Belief::Dead | Belief::Left | Belief::Unknown => suspected_at,
        };
        view.insert(about, Some(LastRecord { held, suspected_at }));
        let Some(before) = before else { return Ok(()) };
        let was = incarnation(before.held);
        let is = incarnation(held);
        let who = || {
            format!(
                "n{observer:04} saw n{about:04} as {:?} with incarnation {was:?}",
                before.held.belief
            )
        };
        if is < was {
            return Err(("M1", format!("{}, now with {is:?}", who())));
        }
        if !before.held.belief.is_live() && held.belief.is_live() && is <= was {
            return Err(("M3", format!("{}, now {:?}", who(), held.belief)));
        }
        if held.belief == Belief::Dead && before.held.belief.is_live() {
            let held_for = suspected_at.map(|at| now.since(at));
            if held_for.is_none_or(|held_for| held_for < self.suspicion_min) {
                return Err(("M2", format!("{}, dead after {held_for:?} of suspicion", who())));
            }
        }
        Ok(())
    }

    /// The observer has removed the record of `about`. A later record starts afresh.
    pub(crate) fn forgot(&mut self, observer: u32, about: u32) {
        self.views[observer as usize].insert(about, None);
    }
}

impl LastRecord {
    const INTRODUCED: Self = Self {
        held: MemberRecord { belief: Belief::Alive, boot: 1, counter: 0 },
        suspected_at: None,
    };
}

/// How many changes are stored, and how many a violation reports.
const TAIL_KEPT: usize = 4_096;
const TAIL_TOLD: usize = 24;
