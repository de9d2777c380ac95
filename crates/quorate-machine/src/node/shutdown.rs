//! Stops a node gracefully: it leaves the gossip, transfers its leadership and answers its clients.

use quorate_core::{Instant, Outbox, mutant};
use quorate_membership::{self as membership};

use crate::effect::Effect;
use crate::node::NodeMachine;

impl NodeMachine {
    /// Leaves the gossip, transfers leadership, and fails the requests that have had no effect.
    pub(super) fn stop(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        self.raft.stop_applying();
        self.leave_gossip(now);
        if self.leadership.stop(now, &mut self.raft, &self.peers) {
            self.settle(now, out);
        }
        self.leadership.resign_before_stop(now, &mut self.raft, &self.peers);
        self.settle(now, out);
        if let Some((leader, change)) = self.leadership.vote_to_return(now, &self.raft, &self.peers)
        {
            self.requests.ask_for(leader, change, out);
        }
        let (requests, mut ctx) = self.requests(now, out);
        requests.stop(&mut ctx);
    }

    /// The leader disconnects a node that is neither a member nor in the gossip. A node that was removed therefore stays
    /// until its forwarded requests are answered.
    pub(super) fn leave_gossip(&mut self, now: Instant) {
        let must_stay = self.has_left() && self.requests.has_open();
        if !must_stay || mutant!("leaves-gossip-before-replies") {
            self.peers.step(now, membership::Input::Leave);
        }
    }
}
