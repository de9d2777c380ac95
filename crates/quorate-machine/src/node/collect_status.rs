//! Collects a [`NodeStatus`] from the parts of a node.

use std::collections::BTreeMap;

use quorate_core::{LogView as _, NodeId};
use quorate_election::BootstrapStatus;

use crate::cluster::peers::Peers;
use crate::replica::raft::RaftReplica;
use crate::status::NodeStatus;

/// The status of a node. `open` counts the requests at it as leader.
pub(super) fn status_of(
    raft: &RaftReplica,
    peers: &Peers,
    bootstrap: BootstrapStatus,
    format_3_waits_for: Vec<NodeId>,
    open: usize,
) -> NodeStatus {
    let log = raft.log();
    let voter = raft.voter();
    let replicator = raft.replicator();
    let another_disk = raft.on_another_disk();
    let lacks_data = log.configuration().is_empty() || another_disk.contains_key(raft.me());
    NodeStatus {
        node: raft.me().clone(),
        cluster: raft.cluster(),
        role: voter.role(),
        term: voter.term(),
        leader: raft.leader().cloned(),
        voted_for: voter.ballot().vote.clone(),
        tip: log.tip(),
        commit: log.commit(),
        applied: raft.applied_or_committed(),
        revision: raft.applier().store().revision(),
        // This leaves out the digest of the program's state machine, because the driver reads the status in every turn.
        digest: raft.applier().store().digest(),
        configuration: log.configuration().clone(),
        before_change: log.before_change(),
        has_single_copy: replicator.has_single_copy(),
        is_behind: replicator.is_behind(),
        connected: raft.connected().keys().cloned().collect(),
        another_disk,
        is_repairing: raft.cluster().is_some() && (lacks_data || replicator.has_diverged()),
        states_differ: raft.states_differ(),
        open,
        lag: lag(raft),
        neighbours: peers.view().clone(),
        gossip: peers.gossip(),
        bootstrap,
        format: log.format(),
        format_3_waits_for,
    }
}

/// How many entries each peer is behind, as the leader knows. Members without a vote receive
/// committed entries only.
fn lag(raft: &RaftReplica) -> BTreeMap<NodeId, u64> {
    let log = raft.log();
    let end =
        |id: &NodeId| if log.configuration().votes(id) { log.tip().index } else { log.commit() };
    let progress = raft.replicator().progress();
    progress
        .map(|peer| {
            let lag = end(&peer.id).0.saturating_sub(peer.durable.0);
            (peer.id, lag)
        })
        .collect()
}
