//! Detects that the leader's disk hangs or is much slower than those of its followers, so that another voter should
//! lead.

use std::time::Duration;

use quorate_core::{Instant, mutant};
use quorate_election::{self as election};

use crate::cluster::leadership_transfer::{LeadershipTransfer, transfer_candidates};
use crate::replica::raft::RaftReplica;

/// How long followers recently took to hold the leader's entries. A disk that is as slow as theirs
/// does not hang.
#[derive(Debug)]
pub(super) struct FollowerLatency {
    /// The longest delay in the current period and in the one before.
    pub(super) longest: [Duration; 2],
    /// When the period began.
    pub(super) since: Instant,
}

/// The leader's disk has not confirmed a write for at least an election timeout.
#[derive(Debug, Clone, Copy)]
pub(super) struct DiskHang {
    pub(super) duration: Duration,
    /// How long the disk may hang before another voter should lead.
    pub(super) patience: Duration,
}

impl LeadershipTransfer {
    /// The disk has confirmed a record.
    pub(crate) const fn disk_answered(&mut self) {
        self.disk_waits_since = None;
    }

    /// Notes whether the disk has confirmed all records.
    pub(crate) fn watch_disk(&mut self, now: Instant, raft: &RaftReplica) {
        if raft.records_in_flight() == 0 {
            self.disk_waits_since = None;
        } else {
            self.disk_waits_since.get_or_insert_with(|| raft.voter().clock().at(now));
        }
    }

    /// `None` unless the leader's disk hangs.
    pub(super) fn disk_hang(&self, now: Instant, raft: &RaftReplica) -> Option<DiskHang> {
        let duration = raft.voter().clock().at(now).since(self.disk_waits_since?);
        let hangs = duration >= raft.config().election_max && !mutant!("disk-not-watched");
        hangs.then(|| DiskHang { duration, patience: self.disk_patience(now, raft) })
    }

    /// Resigns if the disk has hung for too long and another voter could be elected. Returns whether it
    /// did. A leader without a possible successor keeps leading.
    pub(crate) fn resigns(&self, now: Instant, raft: &mut RaftReplica) -> bool {
        let is_too_long = |hang: DiskHang| hang.duration >= hang.patience.saturating_mul(3) / 2;
        let resigns = self.disk_hang(now, raft).is_some_and(is_too_long)
            && transfer_candidates(raft).any(|(id, _)| raft.replicator().could_lead(id));
        if resigns {
            raft.vote(now, election::Input::Resign);
        }
        resigns
    }

    pub(super) fn measure_followers(&mut self, now: Instant, hangs: bool, raft: &RaftReplica) {
        let wait = raft.replicator().quorum_lag(now);
        let latency = &mut self.follower_latency;
        // Keep the delays while this node's disk hangs: it may be as slow as theirs.
        if !hangs && now >= latency.since + raft.config().election_max * 2 {
            latency.longest = [Duration::ZERO, latency.longest[0]];
            latency.since = now;
        }
        latency.longest[0] = latency.longest[0].max(wait);
    }

    /// How long a leader's disk may hang before another voter should lead: the longest election
    /// timeout, or 3 times as long as the followers take.
    pub(crate) fn disk_patience(&self, now: Instant, raft: &RaftReplica) -> Duration {
        let [this, before] = self.follower_latency.longest;
        let others = this.max(before).max(raft.replicator().quorum_lag(now));
        raft.config().election_max.max(others.saturating_mul(SLOWER_THAN_OTHERS))
    }
}

/// A disk hangs if it is this many times slower than those of the followers.
const SLOWER_THAN_OTHERS: u32 = 3;
