//! Makes the named node master: term promises, claims, and leadership transfer to it.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::{
    Ballot, CurrentTerm, Instant, LogId, LogView as _, MasterNomination, NodeId, Outbox, Rng, Term,
    VoteCertificate, VoteCount, VoteResult, mutant,
};

use super::io::{MastershipInput, MastershipOutput};
use super::message::{MastershipMessage, Stance};
use super::next_step::{Advice, Answer, Answers};
use crate::replicator::Replicator;

/// One voter in a cluster with a named master. It promises terms, and claims one if it is named.
///
/// It replaces the election next to a [`Replicator`] and follows the contract of
/// [`quorate_core::Machine`]. It does not implement that trait, because each step borrows the
/// replicator. [`Replicated`](crate::Replicated) combines both.
///
/// A fixed setting, an operator or a lock service names the master. Such a nomination
/// ([`MasterNomination`]) proves nothing: two nodes may be named at the same time. So a named node
/// asks the voters, and only a quorum of promises makes it master.
///
/// # Why it is safe
///
/// A voter promises a term to one node (X16), and two quorums share a voter, so a term has one
/// leader. A promise contains the length of the voter's log, and counts only for a node with a log
/// at least as long (X17), by the configuration in that log (X18). This is the vote rule of Raft
/// (Ongaro and Ousterhout 2014, section 5.4.1): a leader holds all committed entries, and the
/// proofs for Raft's log apply here. Safety depends neither on the nominations, nor on their
/// numbers, nor on clocks.
///
/// # If the named node's log is too short
///
/// The named node need not have the longest log. Only a leader can send it the missing entries,
/// with snapshots, membership changes and rolled-back writes. So the named node asks a node with a
/// longer log to lead for a while. That node claims a term of its own, brings the named node up to
/// date and transfers its leadership. A previous master does the same when another node is named.
/// The leader serves clients meanwhile, so a change of masters stops writes for a few round trips
/// only.
#[derive(Debug)]
pub struct Mastership {
    me: NodeId,
    pace: Duration,
    rng: Rng,
    /// Invariant: `current_term.current() == ballot.term`.
    current_term: CurrentTerm,
    /// The last ballot that was sent to the disk. Every change comes with a
    /// [`MastershipOutput::Persist`] in the same step.
    ballot: Ballot,
    /// Whether that ballot is durable.
    is_written: bool,
    /// The last nomination by this node's source.
    nomination: Option<MasterNomination>,
    /// The highest term in any received message. A claim uses a higher one. Promises nothing.
    highest: Term,
    /// When a named node asks the voters again, or repeats its claim.
    ask_at: Instant,
    answers: Answers,
    /// Since when a leader has been transferring its leadership to this node.
    awaiting_since: Option<Instant>,
    claim: Option<Claim>,
    /// When this node claimed last, and how often it repeated claims in short succession.
    claimed_at: Option<Instant>,
    backoff: u32,
    /// The node to which this leader transfers its leadership.
    target: Option<TransferTarget>,
    /// The leader that was heard last, and its term.
    heard: Option<(Term, NodeId)>,
}

/// A claimed term that waits for promises.
#[derive(Debug)]
struct Claim {
    votes: VoteCount,
    answered: BTreeSet<NodeId>,
    /// The remaining repetitions to voters that have not answered.
    repeats: u8,
}

#[derive(Debug)]
struct TransferTarget {
    nomination: MasterNomination,
    heard_at: Instant,
    /// When the current transfer is cancelled. Writes are refused until it ends.
    until: Option<Instant>,
    /// When the next transfer may begin.
    retry_at: Instant,
    /// The number of failed transfers.
    tries: u32,
}

impl Mastership {
    /// A voter with the promises on its disk.
    ///
    /// `pace` is the time that an answer may take. Set it well above a round trip plus an fsync,
    /// 100 ms in a local network. A named node asks the voters every one to two paces until it
    /// leads, and replaces a dead master after about that time. A value that is too low causes
    /// delays, but is still safe. It is clamped to between 1 ms and 1 h.
    #[must_use]
    pub fn new(me: NodeId, pace: Duration, ballot: Ballot, rng: Rng, now: Instant) -> Self {
        Self {
            me,
            pace: pace.clamp(PACE_MIN, PACE_MAX),
            rng,
            current_term: CurrentTerm::new(ballot.term),
            ballot,
            is_written: true,
            nomination: None,
            highest: Term::ZERO,
            ask_at: now,
            answers: Answers::default(),
            awaiting_since: None,
            claim: None,
            claimed_at: None,
            backoff: 0,
            target: None,
            heard: None,
        }
    }

    /// The highest promised term. The replicator borrows it.
    #[must_use]
    pub const fn current_term(&self) -> &CurrentTerm {
        &self.current_term
    }

    /// The last ballot, on the disk or on its way there.
    #[must_use]
    pub const fn ballot(&self) -> &Ballot {
        &self.ballot
    }

    /// The last nomination by this node's source.
    #[must_use]
    pub const fn nomination(&self) -> Option<&MasterNomination> {
        self.nomination.as_ref()
    }

    /// Whether `replicator` leads the current term.
    #[must_use]
    pub fn leads(&self, replicator: &Replicator) -> bool {
        replicator
            .leading
            .as_ref()
            .is_some_and(|leading| leading.proof.is_current(&self.current_term))
    }

    /// The leader of the current term, if it is another node and was heard.
    #[must_use]
    pub fn leader(&self) -> Option<&NodeId> {
        let current = self.current_term.current();
        self.heard.as_ref().filter(|(term, _)| *term == current).map(|(_, leader)| leader)
    }

    /// The last nomination, if it names this node.
    fn own_nomination(&self) -> Option<&MasterNomination> {
        self.nomination.as_ref().filter(|nomination| nomination.owner == self.me)
    }

    /// Applies one input.
    pub fn step(
        &mut self,
        now: Instant,
        input: MastershipInput,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) {
        match input {
            MastershipInput::Named(nomination) => self.set_named_master(now, nomination, out),
            MastershipInput::Received { from, message } if from != self.me => {
                self.receive(now, from, message, replicator, out);
            }
            MastershipInput::Received { .. } => {}
            MastershipInput::TermSeen(term) => {
                if self.advance_term(now, term) {
                    self.persist(out);
                }
            }
            MastershipInput::Persisted(ballot) => self.persisted(ballot, replicator, out),
            MastershipInput::LeaderHeard { leader, term } => self.heard = Some((term, leader)),
            MastershipInput::CaughtUp { peer } => {
                let is_target =
                    self.target.as_ref().is_some_and(|target| target.nomination.owner == peer);
                if is_target && self.leads(replicator) {
                    self.answer(peer, Stance::Yielded, replicator, out);
                }
            }
        }
    }

    /// Processes timers. Does nothing before [`deadline`](Self::deadline).
    pub fn wake(
        &mut self,
        now: Instant,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) {
        if self.deadline(replicator).is_none_or(|due| due > now) {
            return;
        }
        if self.leads(replicator) {
            if let Some(target) = &mut self.target {
                target.until = None;
            }
            out.push(MastershipOutput::CancelTransfer);
            return;
        }
        self.ask_at = self.jittered(now);
        if let Some(claim) = &mut self.claim {
            match claim.repeats.checked_sub(1) {
                Some(left) => {
                    claim.repeats = left;
                    self.send_claim(replicator, out);
                }
                None => self.claim = None,
            }
        } else if !self.follow_advice(now, replicator, out) {
            // Voters that have not answered by now are assumed to be down.
            self.ask(replicator, out);
        }
    }

    /// When [`wake`](Self::wake) is due next. A node that neither leads nor is named has no timers.
    #[must_use]
    pub fn deadline(&self, replicator: &Replicator) -> Option<Instant> {
        if self.leads(replicator) {
            return self.target.as_ref().and_then(|target| target.until);
        }
        (self.claim.is_some() || self.own_nomination().is_some()).then_some(self.ask_at)
    }

    /// How long a named node waits for a transfer, and how long a leader waits for a silent
    /// transfer target.
    fn patience(&self) -> Duration {
        self.pace * PATIENCE_FACTOR
    }

    /// A random delay, so that one of two competing nodes eventually wins.
    fn jittered(&mut self, now: Instant) -> Instant {
        now + self.rng.duration(self.pace, self.pace * 2)
    }

    fn receive(
        &mut self,
        now: Instant,
        from: NodeId,
        message: MastershipMessage,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) {
        match message {
            MastershipMessage::Ask { word } if word.owner == from => {
                let stance = self.handle_nomination(now, word, replicator, out);
                self.answer(from, stance, replicator, out);
            }
            MastershipMessage::Ask { .. } => {}
            MastershipMessage::Answer { term, tip, stance } => {
                self.highest = self.highest.max(term);
                self.receive_answer(now, from, Answer { term, tip, stance }, replicator, out);
            }
            MastershipMessage::StandIn { term } => {
                self.highest = self.highest.max(term);
                // A late request would depose a node that has begun to lead meanwhile.
                let is_current = self.current_term.current() <= term;
                if is_current && self.claim.is_none() && !self.leads(replicator) {
                    self.claim(now, replicator, out);
                }
            }
            MastershipMessage::Claim { term } => self.promise(now, from, term, replicator, out),
            MastershipMessage::Promise { term, granted, tip } => {
                self.highest = self.highest.max(term);
                self.receive_promise(from, term, granted.then_some(tip), replicator, out);
            }
        }
    }

    // Promises of this voter.

    /// Moves to `term` if it is higher than the current one. The new term is promised to no node
    /// yet, and the caller must persist it.
    fn advance_term(&mut self, now: Instant, term: Term) -> bool {
        if !self.current_term.advance_to(term) {
            return false;
        }
        self.ballot = Ballot { term, vote: None };
        self.claim = None;
        self.answers.clear();
        // The node that claimed the term gets time to lead. Two named nodes that cannot reach each
        // other replace each other more and more slowly.
        self.ask_at = now + self.jittered(now).since(now) * (1 << self.backoff);
        true
    }

    fn persist(&mut self, out: &mut Outbox<MastershipOutput>) {
        self.is_written = false;
        out.push(MastershipOutput::Persist(self.ballot.clone()));
    }

    /// Promises `term` to the first node that claims it, and to no other node ever.
    ///
    /// The voter does not check the claimant's log. Its promise contains the length of its own log,
    /// and the claimant counts only promises from logs that are not longer.
    fn promise(
        &mut self,
        now: Instant,
        from: NodeId,
        term: Term,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) {
        let before = self.ballot.clone();
        self.advance_term(now, term);
        let is_free = self.ballot.vote.as_ref().is_none_or(|owner| *owner == from);
        let granted =
            term == self.current_term.current() && (is_free || mutant!("foreign-promises-twice"));
        if granted {
            self.ballot.vote = Some(from.clone());
        }
        if self.ballot != before && !mutant!("foreign-promise-not-durable") {
            self.persist(out);
        }
        let term = self.current_term.current();
        let tip = tip_of(replicator);
        let message = MastershipMessage::Promise { term, granted, tip };
        out.push(MastershipOutput::Send { to: from, message, overtakes: false });
    }

    // Nominations of this node.

    fn set_named_master(
        &mut self,
        now: Instant,
        nomination: MasterNomination,
        out: &mut Outbox<MastershipOutput>,
    ) {
        if self.nomination.as_ref() == Some(&nomination) {
            return;
        }
        self.nomination = Some(nomination);
        self.ask_at = now;
        self.claimed_at = None;
        if let Some(own) = self.own_nomination().cloned() {
            self.forget_target_if(|target| own > target.nomination, out);
        }
    }

    fn ask(&mut self, replicator: &Replicator, out: &mut Outbox<MastershipOutput>) {
        self.answers.clear();
        let Some(nomination) = self.own_nomination() else { return };
        for to in replicator.log().configuration().voters().filter(|id| **id != self.me) {
            let message = MastershipMessage::Ask { word: nomination.clone() };
            out.push(MastershipOutput::Send { to: to.clone(), message, overtakes: true });
        }
    }

    fn receive_answer(
        &mut self,
        now: Instant,
        from: NodeId,
        answer: Answer,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) {
        let configuration = replicator.log().configuration();
        let asks =
            self.own_nomination().is_some() && self.claim.is_none() && !self.leads(replicator);
        if !asks || !configuration.votes(&from) {
            return;
        }
        self.answers.note(from, answer);
        if answer.stance == Stance::Yielded || self.answers.are_complete(&self.me, configuration) {
            self.follow_advice(now, replicator, out);
        }
    }

    /// Carries out the next step; `false` if the voters must be asked (again).
    fn follow_advice(
        &mut self,
        now: Instant,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) -> bool {
        let log = replicator.log();
        let term = self.current_term.current();
        let advice = self.answers.advice(&self.me, term, log.tip(), log.configuration());
        if !matches!(advice, Advice::AwaitTransfer { .. }) {
            self.awaiting_since = None;
        }
        match advice {
            Advice::Claim => self.claim(now, replicator, out),
            Advice::AwaitTransfer { wins } => {
                let since = *self.awaiting_since.get_or_insert(now);
                // The leader cannot complete the transfer, perhaps because it reaches no quorum.
                let is_stuck = now >= since + self.patience();
                wins && is_stuck && self.claim(now, replicator, out)
            }
            Advice::AskToLead(longer) => {
                // Pick at random: the node with the longest log may reach no other node.
                let Some(to) = self.rng.pick(&longer).cloned() else { return false };
                let message = MastershipMessage::StandIn { term: self.highest.max(term) };
                out.push(MastershipOutput::Send { to, message, overtakes: true });
                self.answers.clear();
                self.ask_at = self.jittered(now);
                true
            }
            Advice::KeepLeader | Advice::Ask => false,
        }
    }

    // Claims of this node.

    /// Promises a new highest term to itself and asks the other voters for their promises. Does
    /// nothing while the last ballot is still being written, since claims would pile up.
    fn claim(
        &mut self,
        now: Instant,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) -> bool {
        let seen = self.current_term.current().max(self.highest);
        if !self.is_written || !replicator.log().may_lead(&self.me) || seen.0 == u64::MAX {
            return false;
        }
        let reset_after = self.pace * BACKOFF_RESET_FACTOR;
        let is_repeated = self.claimed_at.is_some_and(|before| now < before + reset_after);
        self.backoff = if is_repeated { (self.backoff + 1).min(BACKOFF_MAX) } else { 0 };
        self.claimed_at = Some(now);
        let term = seen.next();
        self.advance_term(now, term);
        self.ask_at = self.jittered(now);
        self.ballot.vote = Some(self.me.clone());
        self.persist(out);
        let votes = VoteCount::new(term, self.me.clone());
        self.claim = Some(Claim { votes, answered: BTreeSet::new(), repeats: CLAIM_REPEATS });
        self.send_claim(replicator, out);
        true
    }

    fn send_claim(&self, replicator: &Replicator, out: &mut Outbox<MastershipOutput>) {
        let Some(claim) = &self.claim else { return };
        for to in replicator.log().configuration().voters().filter(|id| **id != self.me) {
            if !claim.answered.contains(to) {
                let message = MastershipMessage::Claim { term: claim.votes.term() };
                out.push(MastershipOutput::Send { to: to.clone(), message, overtakes: false });
            }
        }
    }

    fn persisted(
        &mut self,
        ballot: Ballot,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) {
        if ballot != self.ballot {
            return;
        }
        self.is_written = true;
        if ballot.vote.as_ref() == Some(&self.me) {
            let me = self.me.clone();
            let tip = replicator.log().tip();
            self.receive_promise(me, ballot.term, Some(tip), replicator, out);
        }
    }

    /// `voter` has promised `term`. If there is a `tip`, the last entry of the voter's log, the
    /// promise is to this node.
    fn receive_promise(
        &mut self,
        voter: NodeId,
        term: Term,
        tip: Option<LogId>,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) {
        // Answers to earlier claims do not count.
        let is_current = |claim: &mut Claim| term >= claim.votes.term();
        let Some(mut claim) = self.claim.take_if(is_current) else { return };
        claim.answered.insert(voter.clone());
        match tip {
            Some(tip) => {
                let candidate = self.me.clone();
                claim.votes.grant(VoteCertificate { voter, term, candidate, tip });
            }
            None => claim.votes.refuse(voter),
        }
        // The log decides which promises count and which configuration defines the quorum.
        match claim.votes.finish(replicator.log()) {
            Ok(proof) => {
                self.target = None;
                self.awaiting_since = None;
                out.push(MastershipOutput::Elected(proof));
            }
            Err(votes) if votes.result(replicator.log()) == VoteResult::Lost => {}
            Err(votes) => self.claim = Some(Claim { votes, ..claim }),
        }
    }

    // Leadership transfer to another named node.

    /// Handles the nomination of another node and returns this node's response.
    fn handle_nomination(
        &mut self,
        now: Instant,
        nomination: MasterNomination,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) -> Stance {
        let Some(leading) = &replicator.leading else { return Stance::Follows };
        if !self.leads(replicator) {
            return Stance::Follows;
        }
        let patience = self.patience();
        // Forget a transfer target that has become silent.
        self.forget_target_if(|target| now >= target.heard_at + patience, out);
        let highest =
            self.own_nomination().max(self.target.as_ref().map(|target| &target.nomination));
        let is_outranked = highest.is_some_and(|higher| *higher > nomination);
        if is_outranked || !replicator.log().configuration().may_lead(&nomination.owner) {
            return Stance::Leads;
        }
        self.forget_target_if(|target| target.nomination != nomination, out);
        let to = nomination.owner.clone();
        let target =
            TransferTarget { nomination, heard_at: now, until: None, retry_at: now, tries: 0 };
        let target = self.target.get_or_insert(target);
        target.heard_at = now;
        if target.until.is_some() {
            let is_done = leading.transfer_target.as_ref().is_some_and(|(_, is_done)| *is_done);
            return if is_done { Stance::Yielded } else { Stance::Yields };
        }
        // Begin the transfer only when the target has nearly caught up, because a transfer stops
        // writes.
        if now >= target.retry_at && replicator.has_caught_up(&to).is_ok() {
            // Each transfer may take longer than the last, since the link may be slower than the
            // pace suggests. Between two transfers writes get the same time.
            let longest = self.pace * (HAND_OVER_FACTOR << target.tries.min(TRIES_MAX));
            target.until = Some(now + longest);
            target.retry_at = now + longest * 2;
            target.tries += 1;
            out.push(MastershipOutput::TransferLeadership { to });
        }
        Stance::Yields
    }

    /// A transfer ends with its target, which has the only timer that would let writes resume.
    fn forget_target_if(
        &mut self,
        is_obsolete: impl FnOnce(&mut TransferTarget) -> bool,
        out: &mut Outbox<MastershipOutput>,
    ) {
        if self.target.take_if(is_obsolete).is_some_and(|target| target.until.is_some()) {
            out.push(MastershipOutput::CancelTransfer);
        }
    }

    fn answer(
        &self,
        to: NodeId,
        stance: Stance,
        replicator: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) {
        let term = self.current_term.current();
        let tip = tip_of(replicator);
        let message = MastershipMessage::Answer { term, tip, stance };
        out.push(MastershipOutput::Send { to, message, overtakes: true });
    }
}

/// The last entry of this node's log, for a node that wants to lead. Read in the step of the
/// answer.
fn tip_of(replicator: &Replicator) -> LogId {
    if mutant!("foreign-adopts-own-log") { LogId::ZERO } else { replicator.log().tip() }
}

/// The time to wait for a transfer or for its target, in paces.
const PATIENCE_FACTOR: u32 = 20;

/// The timeout of the first transfer, in paces. It doubles with each further transfer, at most
/// [`TRIES_MAX`] times.
const HAND_OVER_FACTOR: u32 = 5;
const TRIES_MAX: u32 = 4;

/// How many times the delay before a deposed node asks again may double. The backoff is reset after
/// [`BACKOFF_RESET_FACTOR`] paces without a claim.
const BACKOFF_MAX: u32 = 5;
const BACKOFF_RESET_FACTOR: u32 = 200;

/// How many times a claim is resent to voters that do not respond.
const CLAIM_REPEATS: u8 = 3;

const PACE_MIN: Duration = Duration::from_millis(1);
const PACE_MAX: Duration = Duration::from_secs(3_600);
