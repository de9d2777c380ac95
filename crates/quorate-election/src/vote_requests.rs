//! Answers the vote request of a candidate. A voter that hears its leader ignores it, and any other applies the
//! vote rule.

use quorate_core::{Instant, LogId, LogView, MemberKind, NodeId, Outbox, Term, mutant};

use crate::campaign::State;
use crate::election_timeout::Timer;
use crate::message::Message;
use crate::vote_rule::{Request, SeenTerm, decide, is_fresh};
use crate::voter::Voter;
use crate::voter_io::Output;

impl Voter {
    pub(crate) fn receive_vote_request(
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

    /// Whether a working leader exists that `asker` must not replace. If the leader itself asks, it
    /// no longer leads.
    pub(crate) fn has_live_leader(&self, now: Instant, asker: &NodeId, log: &dyn LogView) -> bool {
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

    /// The newest entry of this voter, for the comparison with the candidate's newest entry.
    pub(crate) fn voting_tip(&self, log: &dyn LogView) -> LogId {
        let is_witness = || log.configuration().kind(&self.me) == Some(MemberKind::Witness);
        let forgets = mutant!("witness-without-tips") && is_witness();
        if forgets || mutant!("vote-without-freshness") { LogId::ZERO } else { log.tip() }
    }
}
