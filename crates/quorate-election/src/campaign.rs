//! A campaign: a node becomes a candidate, requests and counts votes, and becomes the leader if it wins.

use std::collections::BTreeSet;

use quorate_core::{
    Ballot, Instant, LeadershipProof, LogId, LogView, NodeId, Outbox, Term, VoteCertificate,
    VoteCount, VoteResult, mutant,
};

use crate::check_quorum::LeaderState;
use crate::election_timeout::{Eagerness, Timer};
use crate::message::Message;
use crate::pre_vote::PreVotes;
use crate::voter::Voter;
use crate::voter_io::{Event, Output, Role};

/// The role of a voter, with the state of that role.
#[derive(Debug)]
pub(crate) enum State {
    Follower,
    PreCandidate { pre_votes: PreVotes, ask_at: Instant },
    Candidate { ask_at: Instant },
    Leader(LeaderState),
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

impl Voter {
    /// How long a candidate waits for replies after `since`.
    pub(crate) fn candidate_timer(&mut self, since: Instant) -> Timer {
        let min = self.config.election_min;
        let max = self.config.election_max;
        Timer::drawn(since, self.rng.duration(min, max))
    }

    /// The election timeout has passed: asks for pre-votes, or for votes if pre-vote is off.
    pub(crate) fn campaign(&mut self, now: Instant, log: &dyn LogView, out: &mut Outbox<Output>) {
        let eagerness = self.eagerness(log);
        self.become_follower(Timer::undrawn(now), out);
        // A node with a hanging disk could not lead, and its requests would queue up behind the
        // ballot.
        if !self.may_campaign(log) {
            return;
        }
        self.timer = self.candidate_timer(now);
        let reluctant = eagerness == Eagerness::Reluctant;
        if !self.config.pre_vote && !reluctant {
            return self.become_candidate(now, false, log, out);
        }
        let mut pre_votes = PreVotes::new(reluctant);
        pre_votes.answer(self.me.clone(), true, log.tip());
        self.state = State::PreCandidate { pre_votes, ask_at: now + self.config.heartbeat };
        self.request_votes(log, out);
        self.decide_pre_vote(now, log, false, out);
    }

    pub(crate) fn may_campaign(&self, log: &dyn LogView) -> bool {
        !self.doubts_disk
            && log.may_lead(&self.me)
            && self.is_durable()
            && self.term() < Term(u64::MAX)
    }

    /// Raises the term, votes for itself and asks for votes. `at_once` marks a leadership transfer.
    pub(crate) fn become_candidate(
        &mut self,
        now: Instant,
        at_once: bool,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        let term = self.term().next();
        self.current_term.advance_to(term);
        self.ballot = Ballot { term, vote: Some(self.me.clone()) };
        self.voted_at = now;
        self.votes = Some(Votes::new(VoteCount::new(term, self.me.clone()), at_once));
        self.state = State::Candidate { ask_at: now + self.config.heartbeat };
        out.push(Output::Persist(self.ballot.clone()));
        out.push(Output::Event(Event::BecameCandidate { term }));
        self.request_votes(log, out);
    }

    /// Sends the request of the current role to every voter that has not granted it.
    fn request_votes(&self, log: &dyn LogView, out: &mut Outbox<Output>) {
        let has_answered = |id| self.votes.as_ref().is_some_and(|votes| votes.has(id));
        let term = self.term();
        let tip = log.tip();
        let at_once = self.campaigns_at_once() || mutant!("always-stands-at-once");
        for to in log.configuration().voters().filter(|id| **id != self.me) {
            let message = match &self.state {
                State::PreCandidate { pre_votes, .. } if !pre_votes.agreed(to) => {
                    Message::PreVote { term, tip }
                }
                State::Candidate { .. } if !has_answered(to) => {
                    if at_once {
                        Message::VoteAtOnce { term, tip }
                    } else {
                        Message::Vote { term, tip }
                    }
                }
                _ => continue,
            };
            out.push(Output::Send { to: to.clone(), message, overtakes: false });
        }
    }

    pub(crate) fn wake_candidate(
        &mut self,
        now: Instant,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        if now >= self.timer.due(&self.config) {
            if self.decide_pre_vote(now, log, true, out) {
                return;
            }
            if !self.quorum_answered(log) {
                self.lose_quorum(out);
            }
            return self.campaign(now, log, out);
        }
        let next = now + self.config.heartbeat;
        if let State::PreCandidate { ask_at, .. } | State::Candidate { ask_at, .. } =
            &mut self.state
        {
            *ask_at = next;
        }
        // While the ballot is not durable, the first requests still wait for it.
        if self.is_durable() {
            self.request_votes(log, out);
        }
    }

    pub(crate) fn quorum_answered(&self, log: &dyn LogView) -> bool {
        log.configuration().has_quorum(|id| {
            *id == self.me
                || match &self.state {
                    State::PreCandidate { pre_votes, .. } => pre_votes.has(id),
                    State::Candidate { .. } => {
                        self.votes.as_ref().is_some_and(|votes| votes.has(id))
                    }
                    State::Follower | State::Leader(_) => false,
                }
        })
    }

    /// Counts a durable vote for this node.
    pub(crate) fn count(
        &mut self,
        now: Instant,
        certificate: VoteCertificate,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        let Some(votes) = &mut self.votes else { return };
        let is_new = !votes.has(&certificate.voter);
        votes.answer(certificate.voter.clone());
        votes.vote_count.grant(certificate);
        self.decide_election(now, log, out);
        if is_new && self.votes.is_some() {
            // This vote came after the timeout. More votes may follow, so the node is a candidate
            // again.
            if self.role() != Role::Candidate {
                self.state = State::Candidate { ask_at: now + self.config.heartbeat };
                self.timer = self.candidate_timer(now);
                out.push(Output::Event(Event::BecameCandidate { term: self.term() }));
            }
            self.await_votes(now);
        }
    }

    /// Acts on the votes so far. [`VoteCount`] decides whether they are enough.
    pub(crate) fn decide_election(
        &mut self,
        now: Instant,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        // The node's own ballot must be durable first: a leader's heartbeats overtake pending
        // records and depend on it.
        if !self.is_durable() {
            return;
        }
        let Some(Votes { vote_count, answered, at_once }) = self.votes.take() else { return };
        match vote_count.finish(log) {
            Ok(proof) => self.become_leader(now, proof, log, out),
            Err(vote_count) if vote_count.result(log) != VoteResult::Lost => {
                self.votes = Some(Votes { vote_count, answered, at_once });
            }
            Err(_) if self.role() == Role::Candidate => {
                let timer = self.retry_timer(now);
                self.become_follower(timer, out);
            }
            Err(_) => {}
        }
    }

    fn become_leader(
        &mut self,
        now: Instant,
        proof: LeadershipProof,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        let term = proof.term();
        self.leader = Some(self.me.clone());
        let check_at = if self.config.check_quorum && !mutant!("no-check-quorum") {
            now + self.config.election_max
        } else {
            Instant::FAR
        };
        self.state = State::Leader(LeaderState::new(now, now + self.config.heartbeat, check_at));
        out.push(Output::Elected(proof));
        out.push(Output::Event(Event::BecameLeader { term }));
        self.regain_quorum(out);
        self.end_transfer(&self.me.clone(), out);
        self.send_heartbeats(log, out);
    }
}

impl Voter {
    pub(crate) fn receive_vote_reply(
        &mut self,
        now: Instant,
        from: NodeId,
        granted: bool,
        tip: LogId,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        // For a leader, the reply also counts as a heartbeat reply.
        self.hear_peer(now, from.clone(), log);
        let term = self.term();
        let Some(votes) = &mut self.votes else { return };
        if !log.configuration().votes(&from) {
            return;
        }
        if granted || mutant!("seen-counted-as-granted") {
            let candidate = self.me.clone();
            self.count(now, VoteCertificate { voter: from, term, candidate, tip }, log, out);
        } else {
            votes.answer(from.clone());
            votes.vote_count.refuse(from);
            self.decide_election(now, log, out);
        }
    }
}
