//! The Raft voter: its state, its terms and roles, and the timers of a follower. Each step of the protocol, such as
//! the pre-vote, the campaign or check-quorum, has a file of its own.

use std::time::Duration;

use quorate_core::{
    Ballot, CurrentTerm, Instant, LogView, NodeId, Outbox, Rng, RunningClock, Term,
    VoteCertificate, mutant,
};

use crate::campaign::{State, Votes};
use crate::config::Config;
use crate::election_timeout::{Eagerness, Timer, draw, eagerness};
use crate::leadership_transfer::Transfer;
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
    /// The public methods take and return real times. All other times in a voter are on this clock.
    pub(crate) clock: RunningClock,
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
            clock: RunningClock::new(now, Duration::MAX),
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

    /// Makes a new voter count only the time in which its node runs, so that it doesn't take its own pause for the
    /// silence of its peers. All of quorate's drivers use this.
    ///
    /// The voter's timers then advance by at most two heartbeats per call, so it must be woken at every
    /// [`deadline`](Self::deadline).
    #[must_use]
    pub const fn skipping_stalls(mut self, now: Instant) -> Self {
        self.clock = RunningClock::new(now, self.config.heartbeat.saturating_mul(2));
        self
    }

    /// The clock of this voter's timers.
    #[must_use]
    pub const fn clock(&self) -> &RunningClock {
        &self.clock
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
        let due = transfer.map_or(due, |transfer| transfer.min(due));
        Some(self.clock.deadline().min(due + self.clock.skipped()))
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
        let now = self.clock.advance(now);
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
            Input::TransferLeadership { to } => self.begin_transfer(now, to, log, out),
            Input::CaughtUp { peer } => self.caught_up(now, &peer, log, out),
        }
        self.assert_invariants();
    }

    /// Handles all timers that are due at `now`.
    pub fn wake(&mut self, now: Instant, log: &dyn LogView, out: &mut Outbox<Output>) {
        if self.deadline().is_some_and(|deadline| now < deadline) {
            return;
        }
        let now = self.clock.advance(now);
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
        self.assert_invariants();
    }

    fn assert_invariants(&self) {
        debug_assert_eq!(self.term(), self.ballot.term, "the ballot is of the current term");
        let has_own_vote = || self.ballot.vote.as_ref() == Some(&self.me) || mutant!("vote-twice");
        match self.state {
            State::Follower | State::PreCandidate { .. } => {}
            State::Candidate { .. } => {
                debug_assert!(has_own_vote(), "a candidate has voted for itself");
                debug_assert!(self.votes.is_some(), "a candidate counts its votes");
            }
            State::Leader(_) => {
                debug_assert!(has_own_vote(), "a leader has voted for itself");
                debug_assert_eq!(self.leader.as_ref(), Some(&self.me), "a leader follows nobody");
            }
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
    pub(crate) fn await_votes(&mut self, now: Instant) {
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
    pub(crate) fn retry_timer(&mut self, now: Instant) -> Timer {
        Timer::drawn(now, self.rng.duration(self.config.heartbeat, self.config.election_min))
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
}

/// The maximum time by which a slow vote postpones the next campaign, in multiples of
/// `election_max`.
const SLOW_VOTE_MAX: u32 = 4;
