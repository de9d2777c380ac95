//! Handles the messages of other voters: vote requests, their replies, and heartbeats.

use std::cmp::Reverse;

use quorate_core::{
    Instant, LogId, LogView, MemberKind, NodeId, Outbox, Term, VoteCertificate, mutant,
};

use crate::campaign::State;
use crate::election_timeout::Timer;
use crate::message::Message;
use crate::vote_rule::{Request, SeenTerm, decide, is_fresh};
use crate::voter::Voter;
use crate::voter_io::{Output, Role};

impl Voter {
    pub(crate) fn received(
        &mut self,
        now: Instant,
        from: NodeId,
        message: Message,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        if from == self.me || (self.doubts_disk && message.is_request()) {
            return;
        }
        match message {
            // A voter may refuse requests without adopting their term.
            Message::PreVote { term, tip } => {
                self.receive_pre_vote_request(now, from, term, tip, log, out);
            }
            Message::Vote { term, tip } => {
                self.receive_vote_request(now, from, (term, tip), false, log, out);
            }
            Message::VoteAtOnce { term, tip } => {
                self.receive_vote_request(now, from, (term, tip), true, log, out);
            }
            Message::PreVoteReply { .. }
            | Message::VoteReply { .. }
            | Message::Heartbeat { .. }
            | Message::HeartbeatReply { .. }
            | Message::StandNow { .. } => {
                self.adopt_term_and_receive(now, from, message, log, out);
            }
        }
    }

    fn adopt_term_and_receive(
        &mut self,
        now: Instant,
        from: NodeId,
        message: Message,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        let term = message.term();
        self.observe_term(now, SeenTerm(term), out);
        if !self.current_term.admits(term) && !mutant!("stale-term-accepted") {
            // A node that is stuck in a higher term rejects this leader. The reply makes the leader
            // step down, so that it can win a higher term.
            if matches!(message, Message::Heartbeat { .. }) {
                self.answer_heartbeat(from.clone(), out);
            }
            // A pre-vote reply of a lower term is valid if `asked` matches.
            if !matches!(message, Message::PreVoteReply { .. }) {
                return;
            }
        }
        match message {
            Message::PreVoteReply { asked, granted, tip, .. } => {
                // A reply to a request of an earlier term is late.
                if asked == self.term() {
                    self.receive_pre_vote_reply(now, from, granted, tip, log, out);
                }
            }
            Message::VoteReply { granted, tip, .. } => {
                self.receive_vote_reply(now, from, granted, tip, log, out);
            }
            Message::Heartbeat { .. } => {
                if self.hear_leader(now, from.clone(), out) {
                    self.answer_heartbeat(from, out);
                }
            }
            Message::HeartbeatReply { .. } => self.hear_peer(now, from, log),
            Message::StandNow { tip, .. } => self.receive_timeout_now(now, from, tip, log, out),
            Message::PreVote { .. } | Message::Vote { .. } | Message::VoteAtOnce { .. } => {}
        }
    }

    /// Answers a pre-vote request. This changes neither term nor vote.
    fn receive_pre_vote_request(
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

    fn receive_vote_request(
        &mut self,
        now: Instant,
        from: NodeId,
        (term, tip): (Term, LogId),
        at_once: bool,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        // During a leadership transfer, contact to the leader is no reason to refuse, unless this
        // voter has newer entries than the candidate.
        let excused = at_once && is_fresh(log.tip(), tip);
        // A voter that hears its leader ignores requests of higher terms, which would depose a
        // working leader (Ongaro 2014, section 4.2.3). This is safe, like a lost message. A
        // candidate that is stuck above the leader's term reports it in reply to the next
        // heartbeat.
        if term > self.term() && !excused && self.has_live_leader(now, &from, log) {
            return;
        }
        let before = self.ballot.clone();
        let mine = self.voting_tip(log);
        self.raise_term(now, SeenTerm(term), out);
        let request = Request { candidate: &from, term, tip };
        // If the term already has a leader, no other candidate can win it.
        let has_other_leader = self.leader.as_ref().is_some_and(|leader| *leader != from);
        let grant = if has_other_leader { None } else { decide(&self.ballot, mine, request) };
        let granted = grant.is_some();
        if let Some(grant) = grant {
            let ballot = grant.into_ballot();
            if ballot != self.ballot {
                // Restart the election timeout, so that the candidate has time to win.
                self.timer = Timer::undrawn(now);
                self.voted_at = now;
            }
            self.ballot = ballot;
        }
        if self.ballot != before && !(granted && mutant!("vote-not-durable")) {
            out.push(Output::Persist(self.ballot.clone()));
        }
        let message = Message::VoteReply { term: self.term(), granted, tip: mine };
        out.push(Output::Send { to: from, message, overtakes: false });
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

    /// Whether a working leader exists that `asker` must not replace. If the leader itself asks, it
    /// no longer leads.
    fn has_live_leader(&self, now: Instant, asker: &NodeId, log: &dyn LogView) -> bool {
        if !self.config.check_quorum
            || self.leader.as_ref() == Some(asker)
            || mutant!("leader-not-kept")
        {
            return false;
        }
        let heard_at = match &self.state {
            State::Leader(leadership) => {
                Some(leadership.quorum_heard_at(&self.me, now, log.configuration()))
            }
            State::Follower if self.leader.is_some() => self.heard_at,
            State::Follower | State::PreCandidate { .. } | State::Candidate { .. } => None,
        };
        heard_at.is_some_and(|at| now < at + self.config.election_min)
    }

    fn receive_pre_vote_reply(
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

    fn receive_vote_reply(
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

    fn answer_heartbeat(&self, to: NodeId, out: &mut Outbox<Output>) {
        // The reply claims only the term, so it may overtake everything once the ballot is durable.
        let message = Message::HeartbeatReply { term: self.term() };
        out.push(Output::Send {
            to,
            message,
            overtakes: self.is_durable() || mutant!("term-spoken-early"),
        });
    }

    /// The newest entry of this voter, for the comparison with the candidate's newest entry.
    fn voting_tip(&self, log: &dyn LogView) -> LogId {
        let is_witness = || log.configuration().kind(&self.me) == Some(MemberKind::Witness);
        let forgets = mutant!("witness-without-tips") && is_witness();
        if forgets || mutant!("vote-without-freshness") { LogId::ZERO } else { log.tip() }
    }
}
