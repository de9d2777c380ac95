//! [`ApplyLag`]: how far the program's state machine is behind the commit index.
//!
//! Commands run in batches on another thread, so a slow or blocked `apply` doesn't slow down the node's loop, and
//! entries keep being committed. This module provides the missing backpressure.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::{Entry, Instant, LogIndex, LogView as _, RunningClock, mutant};
use quorate_replication::Log;

/// The gossip tag of a node whose state machine is behind. Its value is [`APPLY_STUCK`] or `slow`.
pub const APPLY_BEHIND: &str = "apply_behind";
/// See [`APPLY_BEHIND`].
pub const APPLY_STUCK: &str = "stuck";
/// The state machine makes progress, but applies commands late.
pub const APPLY_SLOW: &str = "slow";

/// From this age of its oldest unapplied entry on, a node is behind.
pub(crate) const BEHIND: Duration = Duration::from_secs(1);

/// The default deadline of a call. Nobody waits for an entry that is older.
pub(crate) const STUCK: Duration = Duration::from_secs(5);

/// After this long without progress, only a restart is likely to help.
const HOPELESS: Duration = Duration::from_secs(60);

/// How much a node keeps of committed entries that it hasn't applied. The same as for uncommitted ones.
const UNAPPLIED_BYTES_MAX: usize = 64 << 20;

/// Under overload the lag swings around [`BEHIND`]. Keeping the tag for a while stops it from flapping.
const REPORTED_FOR: Duration = Duration::from_secs(3);

/// The committed entries that are not applied yet.
#[derive(Debug, Default)]
pub(crate) struct ApplyLag {
    /// Oldest first.
    commits: VecDeque<Commit>,
    /// Invariant: the total size of `commits`.
    bytes: usize,
    /// The total time spent waiting for batches. All ages are measured on this clock.
    waited: Duration,
    /// The time of the last measurement, if a batch was running then. It is on the voter's clock, because a stall of the
    /// whole process is not the state machine's fault.
    measured_at: Option<Instant>,
    applied: LogIndex,
    /// The value of `waited` when `applied` last rose.
    progressed_at: Duration,
    /// Until when this node reports that it is behind.
    reported_until: Instant,
}

/// Entries that were committed together.
#[derive(Debug)]
struct Commit {
    last: LogIndex,
    bytes: usize,
    /// The value of [`ApplyLag::waited`] at the commit.
    at: Duration,
}

impl ApplyLag {
    /// Records that the entries of `log` are applied up to `applied`, and whether a batch is running.
    pub(crate) fn measure(
        &mut self,
        now: Instant,
        clock: &RunningClock,
        applied: LogIndex,
        is_running: bool,
        log: &Log,
    ) {
        if let Some(before) = self.measured_at {
            self.waited += clock.at(now).since(before);
        }
        self.measured_at = is_running.then(|| clock.at(now));
        if applied > self.applied {
            self.applied = applied;
            self.progressed_at = self.waited;
        }
        self.forget_applied();
        self.add_committed(log);
        if self.is_behind() {
            self.report(now);
        }
    }

    /// Reports for a while that the state machine cannot keep up.
    pub(crate) fn report(&mut self, now: Instant) {
        self.reported_until = now + REPORTED_FOR;
    }

    fn forget_applied(&mut self) {
        while let Some(commit) = self.commits.front()
            && commit.last <= self.applied
        {
            self.bytes -= commit.bytes;
            self.commits.pop_front();
        }
    }

    fn add_committed(&mut self, log: &Log) {
        let known = self.commits.back().map_or(self.applied, |commit| commit.last);
        let last = log.commit();
        if last > known {
            let bytes = log.entries(known.next()..=last).map(Entry::size_bytes).sum();
            self.bytes += bytes;
            self.commits.push_back(Commit { last, bytes, at: self.waited });
        }
    }

    /// The age of the oldest committed entry that is not applied.
    fn age(&self) -> Duration {
        if mutant!("apply-not-watched") {
            return Duration::ZERO;
        }
        self.commits.front().map_or(Duration::ZERO, |commit| self.waited - commit.at)
    }

    fn without_progress(&self) -> Duration {
        self.age().min(self.waited - self.progressed_at)
    }

    pub(crate) fn is_behind(&self) -> bool {
        self.age() >= BEHIND
    }

    /// Whether this node must take no more entries into its memory.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= UNAPPLIED_BYTES_MAX && !mutant!("backlog-unbounded")
    }

    /// Whether a leader accepts another write. Upkeep is accepted for longer, so that overload doesn't cost clients
    /// their locks and sessions.
    pub(crate) fn admits(&self, is_upkeep: bool) -> bool {
        let limit = if is_upkeep { STUCK } else { BEHIND };
        self.age() < limit && !self.is_full()
    }

    pub(crate) fn is_stuck(&self) -> bool {
        self.without_progress() >= STUCK
    }

    pub(crate) fn is_hopeless(&self) -> bool {
        self.without_progress() >= HOPELESS
    }

    /// The value of the tag [`APPLY_BEHIND`].
    pub(crate) fn tag(&self, now: Instant) -> Option<&'static str> {
        if self.is_stuck() {
            return Some(APPLY_STUCK);
        }
        (now < self.reported_until).then_some(APPLY_SLOW)
    }
}
