//! [`ApplyLags`]: compares how far the leader and its possible successors have applied the log.
//!
//! A command that is slow on all nodes is no reason to move the leadership. What matters is whether a node trails
//! another one. Followers report their applied index with every acknowledgement.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::{Instant, LogIndex, NodeId, mutant};
use quorate_replication::Progress;

use crate::replica::apply_lag::BEHIND;
use crate::replica::raft::RaftReplica;

/// Longer than the leader waits between two probes of a follower, plus [`BEHIND`].
const KEPT_FOR: Duration = Duration::from_secs(5);

/// The recent history of the highest applied index. Empty unless commands run in batches.
#[derive(Debug, Default)]
pub(crate) struct ApplyLags {
    /// When the leader learned that some node had applied an index. Both values rise from front to back.
    best: VecDeque<(Instant, LogIndex)>,
}

impl ApplyLags {
    /// Records the highest index that this leader or one of `candidates` has applied.
    pub(crate) fn record<'a>(
        &mut self,
        now: Instant,
        candidates: impl Iterator<Item = &'a NodeId>,
        raft: &RaftReplica,
    ) {
        if !raft.state().runs_batches() {
            return;
        }
        let own = raft.applier().applied().index;
        let best = candidates.map(|id| Self::applied_by(id, raft)).fold(own, LogIndex::max);
        if self.best.back().is_none_or(|(_, before)| *before < best) {
            self.best.push_back((now, best));
        }
        while self.best.get(1).is_some_and(|(at, _)| now.since(*at) > KEPT_FOR) {
            self.best.pop_front();
        }
    }

    /// The applied index that the follower `id` has reported; zero unless commands run in batches.
    pub(crate) fn applied_by(id: &NodeId, raft: &RaftReplica) -> LogIndex {
        progress_of(id, raft).map_or(LogIndex::ZERO, |peer| peer.commit)
    }

    /// Whether this leader is behind, and another node would do better.
    pub(crate) fn leader_trails(&self, now: Instant, raft: &RaftReplica) -> bool {
        raft.state().lag().is_behind() && self.trails(raft.applier().applied().index, now)
    }

    /// Whether the follower `id` trailed when it last responded.
    pub(crate) fn follower_trails(&self, id: &NodeId, raft: &RaftReplica) -> bool {
        let Some(peer) = progress_of(id, raft) else { return false };
        peer.last_heard.is_some_and(|at| self.trails(peer.commit, at))
            && !mutant!("successor-may-be-stuck")
    }

    /// Whether another node had passed `applied` at least [`BEHIND`] before `at`.
    fn trails(&self, applied: LogIndex, at: Instant) -> bool {
        let passed = self.best.iter().find(|(_, best)| *best > applied);
        passed.is_some_and(|(passed_at, _)| at.since(*passed_at) >= BEHIND)
    }
}

fn progress_of(id: &NodeId, raft: &RaftReplica) -> Option<Progress> {
    if !raft.state().runs_batches() {
        return None;
    }
    raft.replicator().progress().find(|peer| peer.id == *id)
}
