//! [`Remedy`]: what an operator must do when ephemeral nodes have no cluster, or have lost its majority.

use std::cmp::Reverse;
use std::time::Duration;

use quorate_core::{ClusterId, Instant, NodeId};
use quorate_membership::State;

use super::{LAST_LOG, SUPERSEDED, is_leaving};
use crate::{NodeStatus, PeerStatus};

/// The step that gives ephemeral nodes a working cluster. The nodes never take it by themselves, because a network
/// partition looks just like a loss.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remedy {
    /// No live node has data, so create an empty cluster.
    Init,
    /// No live node has heard a leader for 30 s. Recover the cluster on this node, which has the newest data.
    Recover(NodeId),
    /// The cluster was recovered on another node, so replace this one.
    Replace,
}

/// How long a node that has stopped without leaving still counts. It may be restarting after a recovery.
const RESTART_MAX: Duration = Duration::from_secs(60);

impl NodeStatus {
    /// The step that this ephemeral node needs from an operator; `None` if the cluster works, or may still come back.
    #[must_use]
    pub fn remedy(&self, now: Instant) -> Option<Remedy> {
        let last_log = |peer: &PeerStatus| peer.tags.extra.get(LAST_LOG).cloned();
        if self.neighbours.get(&self.node).and_then(last_log).as_deref() == Some(SUPERSEDED) {
            return Some(Remedy::Replace);
        }
        let mut newest = None;
        for (id, peer) in self.nodes_with_data(now) {
            let last_log = last_log(peer)?;
            let (term, index) = last_log.split_once('-')?;
            let last_log: (u64, u64) = (term.parse().ok()?, index.parse().ok()?);
            newest = newest.max(Some((!is_leaving(&peer.tags), last_log, Reverse(id))));
        }
        match newest {
            Some((stays, _, Reverse(id))) => stays.then(|| Remedy::Recover(id.clone())),
            None => self.cluster.is_none().then_some(Remedy::Init),
        }
    }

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
