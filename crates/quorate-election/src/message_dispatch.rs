//! Checks the term of a message from another voter, and passes the message to its handler.

use quorate_core::{Instant, LogView, NodeId, Outbox, mutant};

use crate::message::Message;
use crate::vote_rule::SeenTerm;
use crate::voter::Voter;
use crate::voter_io::Output;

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
            | Message::TimeoutNow { .. } => {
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
            Message::TimeoutNow { tip, .. } => self.receive_timeout_now(now, from, tip, log, out),
            Message::PreVote { .. } | Message::Vote { .. } | Message::VoteAtOnce { .. } => {}
        }
    }
}
