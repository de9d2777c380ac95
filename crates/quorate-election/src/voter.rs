//! The Raft voter: terms, roles, election timeout and check-quorum. `message_handlers.rs` handles the
//! messages of other voters.

use std::mem;

use quorate_core::{
    Ballot, CurrentTerm, Instant, LeadershipProof, LogView, NodeId, Outbox, Rng, Term,
    VoteCertificate, VoteCount, VoteResult, mutant,
};

use crate::campaign::{PreVotes, State, Votes};
use crate::check_quorum::LeaderState;
use crate::config::Config;
use crate::election_timeout::{Eagerness, Timer, draw, eagerness};
use crate::leadership_transfer::Transfer;
use crate::message::Message;
use crate::vote_rule::SeenTerm;
use crate::voter_io::{Event, Input, Output, Role};

/// One voter of an election: votes, campaigns, leads and steps down.
///
/// It borrows the log in each step and never keeps a copy of the newest entry.
#[derive(Debug)]
pub struct Voter {
    pub(crate) me: NodeId,
    pub(crate) config: Config,
    pub(crate) rng: Rng,
    /// Invariant: `current_term.current() == ballot.term`.
    pub(crate) current_term: CurrentTerm,
    /// The newest ballot, durable or not. Every change is an [`Output::Persist`] in the same step.
    pub(crate) ballot: Ballot,
    /// When this node last voted, for itself or for another candidate.
    pub(crate) voted_at: Instant,
    pub(crate) durable: Ballot,
    pub(crate) state: State,
    /// Invariant: `None` right after the term rose.
    pub(crate) leader: Option<NodeId>,
    /// When `leader` was last heard. For `election_min` after that, this voter refuses candidates
    /// of higher terms: a node returning from a partition must not depose a working leader.
    pub(crate) heard_at: Option<Instant>,
    pub(crate) timer: Timer,
    /// The votes of the current term, if this node is or was its candidate. On slow disks and
    /// networks they arrive after the candidate's timeout, so they count until the term ends.
    ///
    /// Invariant: `Some` while `state` is `Candidate`.
    pub(crate) votes: Option<Votes>,
    /// The term in which this node last postponed its campaign in favour of another node.
    pub(crate) postponed_in: Option<Term>,
    pub(crate) quorum_lost: bool,
    /// The leadership transfer that this node began, until the next leader is known.
    pub(crate) transfer: Option<Transfer>,
    /// Whether the disk may lack records that peers rely on: see [`Self::doubt_disk`].
    pub(crate) doubts_disk: bool,
}

impl Voter {
    /// Creates a follower with the ballot on its disk. It waits a full election timeout before it
    /// campaigns.
    ///
    /// # Panics
    ///
    /// If `config` does not [`validate`](Config::validate).
    #[must_use]
    pub fn new(me: NodeId, config: Config, ballot: Ballot, rng: Rng, now: Instant) -> Self {
        let valid = config.validate();
        assert!(valid.is_ok(), "validate a configuration before use: {valid:?}");
        Self {
            me,
            config,
            rng,
            current_term: CurrentTerm::new(ballot.term),
            durable: ballot.clone(),
            ballot,
            voted_at: now,
            state: State::Follower,
            leader: None,
            heard_at: None,
            timer: Timer::undrawn(now),
            votes: None,
            postponed_in: None,
            quorum_lost: false,
            transfer: None,
            doubts_disk: false,
        }
    }

    /// Sets whether the disk may lack records that peers rely on. If so, this voter follows leaders
    /// but neither votes nor campaigns: see [`RollbackCheck`](crate::RollbackCheck).
    pub const fn doubt_disk(&mut self, doubts: bool) {
        self.doubts_disk = doubts;
    }

    /// The current term, to check every message that carries a term.
    #[must_use]
    pub const fn current_term(&self) -> &CurrentTerm {
        &self.current_term
    }

    /// The current term.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.current_term.current()
    }

    /// The current role.
    #[must_use]
    pub const fn role(&self) -> Role {
        match self.state {
            State::Follower => Role::Follower,
            State::PreCandidate { .. } => Role::PreCandidate,
            State::Candidate { .. } => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }

    /// The leader of the current term, if it is known and was heard recently enough.
    #[must_use]
    pub const fn leader(&self) -> Option<&NodeId> {
        self.leader.as_ref()
    }

    /// The newest ballot, durable or not.
    #[must_use]
    pub const fn ballot(&self) -> &Ballot {
        &self.ballot
    }

    /// When to call [`wake`](Self::wake) next.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let transfer = self.transfer.as_ref().map(Transfer::due);
        let due = self.due();
        Some(transfer.map_or(due, |transfer| transfer.min(due)))
    }

    fn due(&self) -> Instant {
        match &self.state {
            State::Follower => self.timer.due(&self.config),
            State::PreCandidate { ask_at, .. } | State::Candidate { ask_at, .. } => {
                self.timer.due(&self.config).min(*ask_at)
            }
            State::Leader(leadership) => leadership.heartbeat_at.min(leadership.check_at),
        }
    }

    /// Applies one input.
    pub fn step(
        &mut self,
        now: Instant,
        input: Input,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        match input {
            Input::Received { from, message } => self.received(now, from, message, log, out),
            Input::TermSeen { term, .. } => self.observe_term(now, SeenTerm(term), out),
            Input::LeaderHeard { leader, term } => {
                self.observe_term(now, SeenTerm(term), out);
                if self.current_term.admits(term) {
                    self.hear_leader(now, leader, out);
                }
            }
            Input::PeerHeard { peer } => self.hear_peer(now, peer, log),
            Input::Persisted(ballot) => self.persisted(now, ballot, log, out),
            Input::Resign => self.resign(now, out),
            Input::LeaderLost { leader } => self.lost_leader(now, &leader, log),
            Input::HandOver { to } => self.begin_transfer(now, to, log, out),
            Input::CaughtUp { peer } => self.caught_up(now, &peer, log, out),
        }
    }

    /// Handles all timers that are due at `now`.
    pub fn wake(&mut self, now: Instant, log: &dyn LogView, out: &mut Outbox<Output>) {
        self.wake_transfer(now, log, out);
        if now < self.due() {
            return;
        }
        match self.state {
            State::Follower => self.wake_follower(now, log, out),
            State::PreCandidate { .. } | State::Candidate { .. } => {
                self.wake_candidate(now, log, out);
            }
            State::Leader(_) => self.wake_leader(now, log, out),
        }
    }

    // Terms.

    /// Adopts a higher term that another node has reached. A term is not a vote.
    pub(crate) fn observe_term(&mut self, now: Instant, seen: SeenTerm, out: &mut Outbox<Output>) {
        if self.raise_term(now, seen, out) && !mutant!("term-not-persisted") {
            out.push(Output::Persist(self.ballot.clone()));
        }
    }

    /// Like [`Self::observe_term`], but the caller must persist the ballot in the same step.
    pub(crate) fn raise_term(
        &mut self,
        now: Instant,
        seen: SeenTerm,
        out: &mut Outbox<Output>,
    ) -> bool {
        if !self.current_term.advance_to(seen.0) {
            return false;
        }
        self.ballot = Ballot { term: seen.0, vote: None };
        self.votes = None;
        // A follower keeps its timer, since a term is no sign of a leader. Candidates and leaders
        // campaign again soon, but after the first heartbeat of a new leader could have arrived.
        let timer = match self.state {
            State::Follower => self.timer.clone(),
            _ => self.retry_timer(now),
        };
        self.become_follower(timer, out);
        true
    }

    pub(crate) fn is_durable(&self) -> bool {
        self.durable == self.ballot
    }

    fn persisted(
        &mut self,
        now: Instant,
        ballot: Ballot,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        let recency = |ballot: &Ballot| (ballot.term, ballot.vote.is_some());
        if recency(&ballot) >= recency(&self.durable) {
            self.durable = ballot;
        }
        // A candidate's own vote counts only once it is durable. After a crash it could otherwise
        // vote for another candidate of the term.
        if self.is_durable() && self.ballot.vote.as_ref() == Some(&self.me) {
            let voter = self.me.clone();
            let term = self.term();
            let tip = log.tip();
            let own_vote = VoteCertificate { candidate: voter.clone(), voter, term, tip };
            self.count(now, own_vote, log, out);
        }
        if self.is_durable() && self.ballot.vote.is_some() && self.leader.is_none() {
            self.await_votes(now);
        }
    }

    /// Postpones the next campaign if a vote of this election took long. The missing votes may take
    /// twice as long: a vote that is written during a sync waits for the next sync.
    fn await_votes(&mut self, now: Instant) {
        let took = now.since(self.voted_at);
        let wait = took.saturating_mul(2).min(self.config.election_max * SLOW_VOTE_MAX);
        if self.timer.due(&self.config) < now + wait {
            self.timer = self.candidate_timer(now + wait);
        }
    }

    // Follower.

    fn wake_follower(&mut self, now: Instant, log: &dyn LogView, out: &mut Outbox<Output>) {
        let eagerness = self.eagerness(log);
        let config = &self.config;
        let rng = &mut self.rng;
        self.timer.draw_with(|| draw(eagerness, config, rng));
        if now >= self.timer.due(&self.config) {
            self.campaign(now, log, out);
        }
    }

    pub(crate) fn eagerness(&self, log: &dyn LogView) -> Eagerness {
        let configuration = log.configuration();
        // Use the priority in the configuration, as for the other voters. With priorities from
        // local options, two reluctant nodes could wait for each other.
        let own_member = configuration.member(&self.me);
        let priority = own_member.map_or(self.config.priority, |member| member.priority);
        eagerness(&self.me, priority, configuration, self.leader.as_ref())
    }

    /// The leader's process is gone, as its host reports. This voter campaigns soon, and no longer
    /// protects the leader.
    pub(crate) fn lost_leader(&mut self, now: Instant, leader: &NodeId, log: &dyn LogView) {
        if self.role() != Role::Follower || self.leader.as_ref() != Some(leader) {
            return;
        }
        self.heard_at = None;
        let eagerness = self.eagerness(log);
        if let Eagerness::Ranked { rank, levels } = eagerness {
            // Voters of higher priority campaign first, and all within one heartbeat. By then the
            // other voters have lost the leader, too.
            let band = self.config.heartbeat / levels;
            let wait = self.rng.duration(band * rank, band * (rank + 1));
            self.timer = Timer::drawn(now, wait);
        }
    }

    /// A timer for the next campaign while there is no leader. It is shorter than the election
    /// timeout, but long enough for the first heartbeat of a new leader.
    fn retry_timer(&mut self, now: Instant) -> Timer {
        Timer::drawn(now, self.rng.duration(self.config.heartbeat, self.config.election_min))
    }

    pub(crate) fn hear_leader(
        &mut self,
        now: Instant,
        leader: NodeId,
        out: &mut Outbox<Output>,
    ) -> bool {
        // A term has at most one leader, so the claim of a second one is ignored.
        if leader == self.me || self.leader.as_ref().is_some_and(|known| *known != leader) {
            return false;
        }
        if self.leader.is_none() {
            self.state = State::Follower;
            self.votes = None;
            self.leader = Some(leader.clone());
            let term = self.term();
            out.push(Output::Event(Event::BecameFollower { leader: Some(leader), term }));
            self.regain_quorum(out);
            if let Some(leader) = self.leader.clone() {
                self.end_transfer(&leader, out);
            }
        }
        self.heard_at = Some(now);
        self.timer = Timer::undrawn(now);
        true
    }

    /// Becomes a follower without a leader, until a leader is heard or `timer` fires.
    pub(crate) fn become_follower(&mut self, timer: Timer, out: &mut Outbox<Output>) {
        // A pre-candidate has already reported that it has no leader.
        let must_report = self.leader.is_some() || self.role() >= Role::Candidate;
        self.state = State::Follower;
        self.leader = None;
        self.heard_at = None;
        self.timer = timer;
        if must_report {
            let term = self.term();
            out.push(Output::Event(Event::BecameFollower { leader: None, term }));
        }
    }

    fn resign(&mut self, now: Instant, out: &mut Outbox<Output>) {
        self.votes = None;
        if self.role() != Role::Follower {
            self.become_follower(Timer::undrawn(now + self.config.election_max), out);
        }
    }

    // Candidate.

    /// How long a candidate waits for replies after `since`.
    fn candidate_timer(&mut self, since: Instant) -> Timer {
        let min = self.config.election_min;
        let max = self.config.election_max;
        Timer::drawn(since, self.rng.duration(min, max))
    }

    /// The election timeout has passed: asks for pre-votes, or for votes if pre-vote is off.
    fn campaign(&mut self, now: Instant, log: &dyn LogView, out: &mut Outbox<Output>) {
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

    fn wake_candidate(&mut self, now: Instant, log: &dyn LogView, out: &mut Outbox<Output>) {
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

    fn quorum_answered(&self, log: &dyn LogView) -> bool {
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

    // Leader.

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

    fn send_heartbeats(&self, log: &dyn LogView, out: &mut Outbox<Output>) {
        for to in log.configuration().ids().filter(|id| **id != self.me) {
            // The ballot of a leader is durable, and `held` covers only durable entries.
            let message = Message::Heartbeat { term: self.term(), held: log.held() };
            out.push(Output::Send { to: to.clone(), message, overtakes: true });
        }
    }

    fn wake_leader(&mut self, now: Instant, log: &dyn LogView, out: &mut Outbox<Output>) {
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

    /// When this leader last heard `peer` in its term, if it has.
    #[must_use]
    pub fn heard_at(&self, peer: &NodeId) -> Option<Instant> {
        match &self.state {
            State::Leader(leadership) => leadership.heard.get(peer).copied(),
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

    fn lose_quorum(&mut self, out: &mut Outbox<Output>) {
        if !mem::replace(&mut self.quorum_lost, true) {
            out.push(Output::Event(Event::QuorumLost));
        }
    }

    fn regain_quorum(&mut self, out: &mut Outbox<Output>) {
        if mem::replace(&mut self.quorum_lost, false) {
            out.push(Output::Event(Event::QuorumRegained));
        }
    }
}

/// The maximum time by which a slow vote postpones the next campaign, in multiples of
/// `election_max`.
const SLOW_VOTE_MAX: u32 = 4;
