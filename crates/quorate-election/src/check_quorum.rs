//! The state of a leader: its heartbeats and the last contact to each voter (check-quorum).

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{Configuration, Instant, NodeId};

/// The state that a leader keeps for its term.
#[derive(Debug)]
pub(crate) struct LeaderState {
    /// When this node was elected. Every voter counts as heard at that time.
    pub(crate) since: Instant,
    pub(crate) heard: BTreeMap<NodeId, Instant>,
    /// When the next heartbeat is due.
    pub(crate) heartbeat_at: Instant,
    /// The earliest time at which the quorum may have been silent for too long.
    pub(crate) check_at: Instant,
}

impl LeaderState {
    pub(crate) const fn new(since: Instant, heartbeat_at: Instant, check_at: Instant) -> Self {
        Self { since, heard: BTreeMap::new(), heartbeat_at, check_at }
    }

    pub(crate) fn hear(&mut self, peer: NodeId, now: Instant) {
        self.heard.insert(peer, now);
    }

    /// Whether `peer` answered within `patience` before the next heartbeat.
    pub(crate) fn hears(&self, peer: &NodeId, patience: Duration) -> bool {
        self.heard.get(peer).is_some_and(|at| *at + patience >= self.heartbeat_at)
    }

    /// The latest time since which a quorum was heard, including the leader itself.
    ///
    /// `O(n^2)` in the number of voters, once per election timeout and vote request.
    pub(crate) fn quorum_heard_at(
        &self,
        me: &NodeId,
        now: Instant,
        configuration: &Configuration,
    ) -> Instant {
        let heard = |id: &NodeId| {
            if id == me { now } else { self.heard.get(id).copied().unwrap_or(self.since) }
        };
        let has_quorum = |at: Instant| configuration.has_quorum(|id| heard(id) >= at);
        configuration.voters().map(heard).filter(|at| has_quorum(*at)).max().unwrap_or(self.since)
    }
}
