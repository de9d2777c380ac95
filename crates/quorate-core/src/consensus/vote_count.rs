//! Counts votes and proves leadership: the current term, vote certificates and the election result.

use std::collections::BTreeMap;

use crate::consensus::log_view::LogView;
use crate::consensus::quorum::VoteResult;
use crate::id::{LogId, NodeId, Term};

/// The current term of a node: the highest term that it has seen. It never decreases, and each
/// received message is checked against it first.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct CurrentTerm {
    current: Term,
}

impl CurrentTerm {
    /// Begins with the term that was recovered from disk.
    #[must_use]
    pub const fn new(current: Term) -> Self {
        Self { current }
    }

    /// The current term.
    #[must_use]
    pub const fn current(&self) -> Term {
        self.current
    }

    /// Whether a message of `term` may be accepted: `term` is not older than the current term.
    #[must_use]
    pub fn admits(&self, term: Term) -> bool {
        term >= self.current
    }

    /// Raises the current term to `term`; `true` if it was lower. The caller must persist the new
    /// term before it sends a message.
    pub fn advance_to(&mut self, term: Term) -> bool {
        let is_new = term > self.current;
        self.current = self.current.max(term);
        is_new
    }
}

/// A granted vote that is durable on the disk of the voter, with the last entry of the voter's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoteCertificate {
    /// The voter.
    pub voter: NodeId,
    /// The term of the election.
    pub term: Term,
    /// The candidate that received the vote.
    pub candidate: NodeId,
    /// The last entry in the voter's log when it voted.
    pub tip: LogId,
}

/// Counts the votes for one candidate in one term.
///
/// The election only passes votes in. Whether they are enough is decided here, with the configuration in the log. A bug
/// in the election can therefore delay a new leader, but cannot produce two leaders in one term.
#[derive(Debug, Hash)]
pub struct VoteCount {
    term: Term,
    candidate: NodeId,
    votes: BTreeMap<NodeId, Option<LogId>>,
}

impl VoteCount {
    /// A count without votes, for `candidate` in `term`.
    #[must_use]
    pub const fn new(term: Term, candidate: NodeId) -> Self {
        Self { term, candidate, votes: BTreeMap::new() }
    }

    /// The term of the election.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.term
    }

    /// Counts a granted vote. Certificates for another term or candidate are ignored.
    pub fn grant(&mut self, certificate: VoteCertificate) {
        if certificate.term == self.term && certificate.candidate == self.candidate {
            self.votes.insert(certificate.voter, Some(certificate.tip));
        }
    }

    /// Counts a refusal, unless the voter has already granted its vote.
    pub fn refuse(&mut self, voter: NodeId) {
        self.votes.entry(voter).or_insert(None);
    }

    /// The result under the configuration in `log`, the candidate's own log. If a voter's last
    /// entry is later than the candidate's last entry, its vote counts as a refusal.
    #[must_use]
    pub fn result(&self, log: &dyn LogView) -> VoteResult {
        let tip = log.tip();
        log.configuration().vote_result(|id| {
            self.votes.get(id).map(|granted| granted.is_some_and(|voter_tip| voter_tip <= tip))
        })
    }

    /// Returns the proof of leadership if the election is won, and otherwise the vote count itself.
    ///
    /// # Errors
    ///
    /// The vote count, if the election is open or lost, or if the candidate may not lead.
    pub fn finish(self, log: &dyn LogView) -> Result<LeadershipProof, Self> {
        if log.may_lead(&self.candidate) && self.result(log) == VoteResult::Won {
            Ok(LeadershipProof { term: self.term, leader: self.candidate })
        } else {
            Err(self)
        }
    }
}

/// The proof that a node won the election of one term.
///
/// Only [`VoteCount::finish`] creates it, and it is not `Clone`. It is invalid as soon as the
/// node's [`CurrentTerm`] is higher than its term.
#[derive(Debug, PartialEq, Eq)]
pub struct LeadershipProof {
    term: Term,
    leader: NodeId,
}

impl LeadershipProof {
    /// The term in which the node leads.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.term
    }

    /// The leader.
    #[must_use]
    pub const fn leader(&self) -> &NodeId {
        &self.leader
    }

    /// Whether the proof is still valid: the node has seen no higher term.
    #[must_use]
    pub fn is_current(&self, current: &CurrentTerm) -> bool {
        current.current() == self.term
    }
}
