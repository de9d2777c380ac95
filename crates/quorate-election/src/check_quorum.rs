//! Check-quorum: a leader tracks its last contact with each voter, and steps down when it no longer hears a quorum.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use quorate_core::{Configuration, Instant, LogView, NodeId, Outbox};

use crate::campaign::State;
use crate::election_timeout::Timer;
use crate::message::Message;
use crate::voter::Voter;
use crate::voter_io::{Event, Output};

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

impl Voter {
    pub(crate) fn wake_leader(
        &mut self,
        now: Instant,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        let State::Leader(leadership) = &mut self.state else { return };
        if now >= leadership.check_at {
            let heard_at = leadership.quorum_heard_at(&self.me, now, log.configuration());
            leadership.check_at = heard_at + self.config.election_max;
            if now >= leadership.check_at {
                self.lose_quorum(out);
                self.announce_step_down(log, out);
                return self.become_follower(Timer::undrawn(now), out);
            }
        }
        if now >= leadership.heartbeat_at {
            leadership.heartbeat_at = now + self.config.heartbeat;
            self.send_heartbeats(log, out);
        }
    }

    /// A leader that cannot receive may still be able to send. One pre-vote request tells its followers that it no
    /// longer leads, which saves them an election timeout. The replies do not matter.
    fn announce_step_down(&self, log: &dyn LogView, out: &mut Outbox<Output>) {
        for to in log.configuration().voters().filter(|id| **id != self.me) {
            let message = Message::PreVote { term: self.term(), tip: log.tip() };
            out.push(Output::Send { to: to.clone(), message, overtakes: false });
        }
    }

    /// Whether this leader heard `peer` within `election_min` before its next heartbeat.
    #[must_use]
    pub fn hears(&self, peer: &NodeId) -> bool {
        match &self.state {
            State::Leader(leadership) => leadership.hears(peer, self.config.election_min),
            State::Follower | State::PreCandidate { .. } | State::Candidate { .. } => false,
        }
    }

    /// When this leader last heard `peer` in its term, if it has. Any stall that it has skipped since moves that
    /// time forward.
    #[must_use]
    pub fn heard_at(&self, peer: &NodeId) -> Option<Instant> {
        match &self.state {
            State::Leader(leadership) => {
                leadership.heard.get(peer).map(|at| *at + self.clock.skipped())
            }
            State::Follower | State::PreCandidate { .. } | State::Candidate { .. } => None,
        }
    }

    pub(crate) fn hear_peer(&mut self, now: Instant, peer: NodeId, log: &dyn LogView) {
        // Include learners: once promoted, they must not count as silent since the election.
        if let State::Leader(leadership) = &mut self.state
            && log.configuration().member(&peer).is_some()
        {
            leadership.hear(peer, now);
        }
    }

    pub(crate) fn lose_quorum(&mut self, out: &mut Outbox<Output>) {
        if !mem::replace(&mut self.quorum_lost, true) {
            out.push(Output::Event(Event::QuorumLost));
        }
    }

    pub(crate) fn regain_quorum(&mut self, out: &mut Outbox<Output>) {
        if mem::replace(&mut self.quorum_lost, false) {
            out.push(Output::Event(Event::QuorumRegained));
        }
    }
}
