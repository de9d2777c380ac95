//! [`Remedy`]: what an operator must do when ephemeral nodes have no cluster, or have lost its majority.

use std::time::Duration;

use quorate_core::{ClusterId, Instant, NodeId};
use quorate_membership::State;

use super::is_leaving;
use crate::status::{NodeStatus, PeerStatus};

/// The step that gives ephemeral nodes a working cluster. The nodes never take it by themselves, because a network
/// partition looks just like a loss.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remedy {
    /// No live node has data, so create an empty cluster.
    Init,
    /// No live node has a leader. Recover the cluster on this node, which has the newest data and has had none for 30 s.
    Recover(NodeId),
    /// Another cluster of this name has taken its place, so replace this node.
    Replace,
}

/// How long a node that has stopped without leaving still counts. It may be restarting after a recovery.
const RESTART_MAX: Duration = Duration::from_secs(60);

impl NodeStatus {
    /// The running nodes that belong to a cluster, as far as gossip tells.
    pub fn nodes_with_data(&self, now: Instant) -> impl Iterator<Item = (&NodeId, &PeerStatus)> {
        self.neighbours.iter().filter(move |(id, peer)| {
            let restarts = peer.state == State::Left
                && !is_leaving(&peer.tags)
                && (**id == self.node || now.since(peer.since) < RESTART_MAX);
            peer.tags.cluster != ClusterId::NONE && (peer.state.is_live() || restarts)
        })
    }

    /// Whether a committed configuration names this node on its current disk, so that it could be given a vote.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.committed_configuration().member(&self.node).is_some()
            && !self.another_disk.contains_key(&self.node)
    }
}
