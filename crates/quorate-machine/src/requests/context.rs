//! [`RequestContext`]: what requests need from the rest of the node, and how they send their responses.

use quorate_core::{Instant, Lane, Outbox};
use quorate_kv::{Answer, Found};

use crate::cluster::leadership_transfer::LeadershipTransfer;
use crate::cluster::members::Members;
use crate::cluster::peers::Peers;
use crate::effect::Effect;
use crate::message::{FORWARD_LANE, PeerMessage};
use crate::replica::raft::RaftReplica;
use crate::request_id::RequestId;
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
    pub(crate) fn answer(&mut self, client: RequestId, answer: Answer) {
        self.out.push(Effect::Reply { id: client, answer });
    }

    /// Answers a request.
    pub(crate) fn reply(&mut self, origin: Origin, answer: Answer) {
        match origin {
            Origin::Client(id) => self.answer(id, answer),
            Origin::Peer { node, id } => {
                // Large pages must not delay new entries.
                let is_page = matches!(answer, Answer::Found { found: Found::Page { .. }, .. });
                let lane = if is_page { Lane::CatchUp } else { FORWARD_LANE };
                let message = PeerMessage::Answer { id, answer };
                self.out.push(Effect::Send { to: node, lane, message });
            }
        }
    }
}
