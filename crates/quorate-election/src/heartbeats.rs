//! Heartbeats: a leader sends them to all members, which follow it and reply.

use quorate_core::{Instant, LogView, NodeId, Outbox, mutant};

use crate::campaign::State;
use crate::election_timeout::Timer;
use crate::message::Message;
use crate::voter::Voter;
use crate::voter_io::{Event, Output};

impl Voter {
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

    pub(crate) fn send_heartbeats(&self, log: &dyn LogView, out: &mut Outbox<Output>) {
        for to in log.configuration().ids().filter(|id| **id != self.me) {
            // The ballot of a leader is durable, and `held` covers only durable entries.
            let message = Message::Heartbeat { term: self.term(), held: log.held() };
            out.push(Output::Send { to: to.clone(), message, overtakes: true });
        }
    }
}

impl Voter {
    pub(crate) fn answer_heartbeat(&self, to: NodeId, out: &mut Outbox<Output>) {
        // The reply claims only the term, so it may overtake everything once the ballot is durable.
        let message = Message::HeartbeatReply { term: self.term() };
        out.push(Output::Send {
            to,
            message,
            overtakes: self.is_durable() || mutant!("term-spoken-early"),
        });
    }
}
