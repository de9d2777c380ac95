//! The state of a campaign: pre-votes and votes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{Instant, LogId, LogView, NodeId, VoteCount, VoteResult};

use crate::check_quorum::LeaderState;

/// The role of a voter, with the state of that role.
#[derive(Debug)]
pub(crate) enum State {
    Follower,
    PreCandidate { pre_votes: PreVotes, ask_at: Instant },
    Candidate { ask_at: Instant },
    Leader(LeaderState),
}

/// The pre-votes for this node. They bind no voter, so they never elect a leader.
#[derive(Debug, Default)]
pub(crate) struct PreVotes {
    pub(crate) answers: BTreeMap<NodeId, (bool, LogId)>,
    /// Whether this node has priority 0: see [`Self::result`].
    pub(crate) reluctant: bool,
}

impl PreVotes {
    pub(crate) const fn new(reluctant: bool) -> Self {
        Self { answers: BTreeMap::new(), reluctant }
    }

    /// Notes a reply. A refusal does not replace an earlier grant.
    pub(crate) fn answer(&mut self, voter: NodeId, granted: bool, tip: LogId) {
        if granted || !self.agreed(&voter) {
            self.answers.insert(voter, (granted, tip));
        }
    }

    pub(crate) fn has(&self, voter: &NodeId) -> bool {
        self.answers.contains_key(voter)
    }

    /// Whether `voter` granted its pre-vote. A voter that refused may grant later, because it may
    /// have heard the leader a moment after this node did.
    pub(crate) fn agreed(&self, voter: &NodeId) -> bool {
        self.answers.get(voter).is_some_and(|(granted, _)| *granted)
    }

    /// Whether this node should campaign for votes. A reluctant node waits until all voters have
    /// answered or until `at_end`, and yields to every electable voter with a log that is at least
    /// as new.
    pub(crate) fn result(&self, me: &NodeId, log: &dyn LogView, at_end: bool) -> VoteResult {
        let configuration = log.configuration();
        let result =
            configuration.vote_result(|id| self.answers.get(id).map(|(granted, _)| *granted));
        if !self.reluctant {
            return result;
        }
        let better = |(id, (_, tip)): (&NodeId, &(bool, LogId))| {
            id != me && *tip >= log.tip() && configuration.is_electable(id)
        };
        if self.answers.iter().any(better) {
            return VoteResult::Lost;
        }
        let complete = configuration.voters().all(|id| self.has(id));
        if complete || at_end { result } else { VoteResult::Open }
    }
}

/// The votes for one candidate. They count until its term ends, even after the candidate's timeout.
#[derive(Debug)]
pub(crate) struct Votes {
    pub(crate) vote_count: VoteCount,
    pub(crate) answered: BTreeSet<NodeId>,
    /// Whether the leader of the previous term transferred leadership to this node.
    pub(crate) at_once: bool,
}

impl Votes {
    pub(crate) const fn new(vote_count: VoteCount, at_once: bool) -> Self {
        Self { vote_count, answered: BTreeSet::new(), at_once }
    }

    pub(crate) fn answer(&mut self, voter: NodeId) {
        self.answered.insert(voter);
    }

    pub(crate) fn has(&self, voter: &NodeId) -> bool {
        self.answered.contains(voter)
    }
}
