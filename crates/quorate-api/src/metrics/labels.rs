//! Labels of metrics, and the names of states.

use prometheus_client::encoding::EncodeLabelSet;
use quorate::status::GossipState;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Peer {
    pub(crate) node: String,
}

/// The name of a gossip state in the API.
pub(crate) const fn gossip_state(state: GossipState) -> &'static str {
    match state {
        GossipState::Alive => "alive",
        GossipState::Suspect => "suspect",
        GossipState::Dead => "dead",
        GossipState::Left => "left",
    }
}
