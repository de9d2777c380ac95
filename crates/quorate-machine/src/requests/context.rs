//! [`RequestContext`]: what requests need from the rest of the node, and how they send their responses.

use quorate_core::{Instant, Outbox};

use crate::cluster::leadership_transfer::LeadershipTransfer;
use crate::cluster::members::Members;
use crate::cluster::peers::Peers;
use crate::effect::Effect;
use crate::replica::finding::Finding;
use crate::replica::raft::RaftReplica;
use crate::request_id::RequestId;
use crate::requests::long_counts::LongCount;
use crate::requests::pending::Origin;

/// Borrows the other parts of the node, and its outbox, for one step of the node's loop.
#[derive(Debug)]
pub(crate) struct RequestContext<'a> {
    pub(crate) now: Instant,
    pub(crate) raft: &'a mut RaftReplica,
    pub(crate) peers: &'a Peers,
    pub(crate) leadership: &'a mut LeadershipTransfer,
    pub(crate) out: &'a mut Outbox<Effect>,
}

impl RequestContext<'_> {
    pub(crate) const fn members(&self) -> Members<'_> {
        Members::new(self.raft, self.peers)
    }

    /// Answers a client of this node.
    pub(crate) fn answer(&mut self, client: RequestId, answer: impl Into<Finding>) {
        self.reply(Origin::Client(client), answer);
    }

    /// Answers a request.
    pub(crate) fn reply(&mut self, origin: Origin, answer: impl Into<Finding>) {
        self.out.push(match answer.into() {
            Finding::Answer(answer) => origin.response(answer),
            Finding::Count(count) => Effect::Count(Box::new(LongCount::new(origin, count))),
        });
    }
}
