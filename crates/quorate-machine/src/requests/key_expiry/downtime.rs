//! [`DowntimeMeter`]: how much time the log has missed when this node is elected.
//!
//! A new leader continues the log's time from the moment at which it received the last entry, or loaded it from its
//! disk. That loses the time in which all nodes were down, and the delay of an entry that arrived late. Locks and
//! sessions may safely last longer, but a TTL must not.
//!
//! A process that has seen the cluster running measures the loss with its own monotonic clock, so a wrong wall clock
//! deletes nothing. Only a process that has just started has to compare its wall clock with that of the last leader.

use std::time::Duration;

use quorate_core::{ClusterTime, Instant, Term, millis};

use crate::replica::raft::RaftReplica;

/// The log's time between two sightings. A leader without a quorum steps down sooner than this, so the entries that an
/// outage has delayed can spoil only the newer one.
const SIGHTINGS_APART: Duration = Duration::from_secs(5);

/// Two clocks drift apart by at most a thousandth, because NTP slews each by up to 500 ppm.
const DRIFT_DIVISOR: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct DowntimeMeter {
    wall_clock: Option<fn() -> Duration>,
    /// Whether this process has known a leader that had no downtime left to count.
    has_seen_cluster_run: bool,
    /// Only two are kept, because the clocks of two nodes drift apart.
    older: Option<Sighting>,
    newer: Option<Sighting>,
}

/// Proof that the time of the leader of `term` had reached `time` at a moment on this node's clock.
#[derive(Debug, Clone, Copy)]
struct Sighting {
    term: Term,
    time: ClusterTime,
    at: Instant,
}

impl Sighting {
    /// The leader's time at `now`, given that its last sweep has the time `last`. A log without deadlines can be idle
    /// for days, and the drift of those days must not count as downtime.
    fn extrapolate(self, now: Instant, last: ClusterTime) -> ClusterTime {
        let drift = Duration::from_micros(last.0.saturating_sub(self.time.0) / DRIFT_DIVISOR);
        self.time + now.since(self.at).saturating_sub(drift)
    }
}

impl DowntimeMeter {
    pub(super) const fn use_wall_clock(&mut self, since_1970: fn() -> Duration) {
        self.wall_clock = Some(since_1970);
    }

    pub(super) fn wall_ms(&self) -> Option<u64> {
        self.wall_clock.map(|since_1970| millis(since_1970()))
    }

    /// Follows the applied state. Entries of earlier terms say nothing about the present.
    pub(super) fn observe(&mut self, now: Instant, raft: &RaftReplica) {
        let applier = raft.applier();
        let term = raft.voter().term();
        if applier.applied().term != term || raft.voter().leader().is_none() {
            return;
        }
        if applier.expiry_term() != Some(term) && applier.earliest_deadline().is_some() {
            // The leader has yet to count its downtime.
            return;
        }
        self.has_seen_cluster_run = true;
        let time = applier.time();
        if self.newer.is_none_or(|last| last.term != term || last.time + SIGHTINGS_APART <= time) {
            self.older = self.newer.replace(Sighting { term, time, at: now });
        }
    }

    /// The downtime that this leader must report in its first `ExpireKeys`. All earlier terms must be applied.
    pub(super) fn measure(&self, now: Instant, raft: &RaftReplica) -> Duration {
        let true_time = self.estimate_time(now, raft).unwrap_or_default();
        let log_time = raft.replicator().cluster_time(now);
        Duration::from_micros(true_time.0.saturating_sub(log_time.0))
    }

    /// The time that the log would have now if the leader of the last `ExpireKeys` had stayed. `None` if that is unknown,
    /// or matters to no key.
    fn estimate_time(&self, now: Instant, raft: &RaftReplica) -> Option<ClusterTime> {
        let applier = raft.applier();
        let deadlines = applier.store().key_deadlines()?;
        deadlines.earliest()?;
        if !self.has_seen_cluster_run {
            return deadlines.time_by_wall_clock(self.wall_ms()?);
        }
        let sightings = self.older.iter().chain(&self.newer);
        // A later leader has already counted what was lost before it.
        let of_last_leader = sightings.filter(|seen| Some(seen.term) == applier.expiry_term());
        of_last_leader.map(|seen| seen.extrapolate(now, deadlines.swept_at())).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_drift_of_an_idle_day_is_no_downtime() {
        let day = Duration::from_secs(86_400);
        let seen = Sighting { term: Term(1), time: ClusterTime::ZERO, at: Instant::ZERO };
        let on_fast_clock = Instant::ZERO + day + Duration::from_secs(80);
        let true_time = ClusterTime::ZERO + day;
        assert!(seen.extrapolate(on_fast_clock, true_time) <= true_time);
    }
}
