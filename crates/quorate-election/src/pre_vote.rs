//! Pre-vote: before a node raises its term, it asks whether the voters would elect it. This file grants or refuses
//! such requests, and counts the replies.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_core::{Instant, LogId, LogView, NodeId, Outbox, Term, VoteResult};

use crate::campaign::State;
use crate::election_timeout::Timer;
use crate::message::Message;
use crate::vote_rule::is_fresh;
use crate::voter::Voter;
use crate::voter_io::{Output, Role};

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

impl Voter {
    /// Answers a pre-vote request. This changes neither term nor vote.
    pub(crate) fn receive_pre_vote_request(
        &mut self,
        now: Instant,
        from: NodeId,
        term: Term,
        tip: LogId,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        if term == self.term() {
            // If `from` led this term, it has stepped down.
            self.lost_leader(now, &from, log);
        }
        let mine = self.voting_tip(log);
        // `from` would campaign in the term after `term`, which is above this voter's own term.
        let granted = term >= self.term()
            && is_fresh(mine, tip)
            && !self.has_live_leader(now, &from, log)
            && !self.votes_for_another(&from);
        let message = Message::PreVoteReply { term: self.term(), asked: term, granted, tip: mine };
        out.push(Output::Send { to: from.clone(), message, overtakes: false });
        if granted && self.role() == Role::PreCandidate {
            self.postpone_campaign(now, &from, tip, log, out);
        }
    }

    /// Of two nodes that ask for pre-votes at the same time, one postpones its campaign. Otherwise
    /// both would win, and split the vote. A node postpones once per term at most, because the
    /// other node may receive no replies.
    fn postpone_campaign(
        &mut self,
        now: Instant,
        other: &NodeId,
        tip: LogId,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        let priority = |id| log.configuration().member(id).map(|member| member.priority);
        let rank = |id, tip| (tip, priority(id), Reverse(id));
        if rank(other, tip) > rank(&self.me, log.tip()) && self.postponed_in != Some(self.term()) {
            self.postponed_in = Some(self.term());
            self.become_follower(Timer::undrawn(now + self.config.election_max), out);
        }
    }

    /// Whether this node's vote for a candidate other than `asker` is not durable yet. That
    /// candidate may win as soon as it receives the vote.
    fn votes_for_another(&self, asker: &NodeId) -> bool {
        !self.is_durable() && self.ballot.vote.as_ref().is_some_and(|vote| vote != asker)
    }

    pub(crate) fn receive_pre_vote_reply(
        &mut self,
        now: Instant,
        from: NodeId,
        granted: bool,
        tip: LogId,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        if let State::PreCandidate { pre_votes, .. } = &mut self.state
            && log.configuration().votes(&from)
        {
            pre_votes.answer(from, granted, tip);
            self.decide_pre_vote(now, log, false, out);
        }
    }
}

impl Voter {
    /// Acts on the pre-votes so far. Returns `true` if they are decided.
    pub(crate) fn decide_pre_vote(
        &mut self,
        now: Instant,
        log: &dyn LogView,
        at_end: bool,
        out: &mut Outbox<Output>,
    ) -> bool {
        let State::PreCandidate { pre_votes, .. } = &self.state else { return false };
        let result = pre_votes.result(&self.me, log, at_end);
        if result != VoteResult::Open || self.quorum_answered(log) {
            self.regain_quorum(out);
        }
        match result {
            VoteResult::Won => {
                self.timer = self.candidate_timer(now);
                self.become_candidate(now, false, log, out);
            }
            // Other voters hear a leader or have newer entries. Give them a whole election timeout.
            VoteResult::Lost => self.become_follower(Timer::undrawn(now), out),
            VoteResult::Open => return false,
        }
        true
    }
}
