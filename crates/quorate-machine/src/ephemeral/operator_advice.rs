//! [`Remedy`]: what an operator must do when ephemeral nodes have no cluster, or have lost its majority.

use std::cmp::Reverse;
use std::time::Duration;

use quorate_core::{ClusterId, Instant, LogId, NodeId};
use quorate_membership::{State, Tags};

use super::is_leaving;
use super::survey::LEADERLESS_MIN;
use crate::effect::NodeInput;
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

/// The tag of a node that has had no leader for a long time: its last log ID, or [`SUPERSEDED`]. Only older releases and
/// [`NodeStatus::remedy`] depend on it.
const LAST_LOG: &str = "last_log";
const SUPERSEDED: &str = "superseded";

/// The value of the tag [`LAST_LOG`], if it is a log ID.
pub(super) fn last_log(tags: &Tags) -> Option<LogId> {
    let (term, index) = tags.extra.get(LAST_LOG)?.split_once('-')?;
    Some(LogId::new(term.parse().ok()?, index.parse().ok()?))
}

impl NodeStatus {
    fn own_tag(&self, name: &str) -> Option<&str> {
        self.neighbours.get(&self.node)?.tags.extra.get(name).map(String::as_str)
    }

    /// The step that this ephemeral node needs from an operator, as far as gossip tells; `None` if the cluster works, or
    /// may still come back. The health summary is more reliable, because it queries the other nodes.
    #[must_use]
    pub fn remedy(&self, now: Instant) -> Option<Remedy> {
        if self.own_tag(LAST_LOG) == Some(SUPERSEDED) {
            return Some(Remedy::Replace);
        }
        let mut newest = None;
        for (id, peer) in self.nodes_with_data(now) {
            let stays = !is_leaving(&peer.tags);
            let last_log = last_log(&peer.tags)?;
            newest = newest.max(Some((stays, last_log, Reverse(id))));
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

/// The input that updates the tag on which [`remedy`](NodeStatus::remedy) depends; `None` if the tag is current.
#[must_use]
pub fn remedy_tag(
    status: &NodeStatus,
    leaderless_for: Duration,
    remedy: Option<&Remedy>,
) -> Option<NodeInput> {
    let is_due = status.cluster.is_some() && leaderless_for >= LEADERLESS_MIN;
    let value = match remedy {
        Some(Remedy::Replace) => Some(SUPERSEDED.to_owned()),
        _ => is_due.then(|| status.tip.to_string()),
    };
    (status.own_tag(LAST_LOG) != value.as_deref())
        .then(|| NodeInput::Tag { name: LAST_LOG.to_owned(), value })
}
