//! [`Cluster`]: the members, the leader and the health of the cluster, as this node sees them.

use std::time::Duration;

use quorate_core::{Change, ClusterId, Configuration, MemberKind, NodeId, Term};
use quorate_dist_state::Error;
use quorate_kv::{Answer, Failure, Request};
use quorate_machine::internal::{Zones, outlasts_autopilot};
use quorate_machine::{NodeInput, NodeState};
use quorate_membership::HealthDigest;

use super::node::Node;
use crate::runtime::error::TransferError;

/// The cluster as this node sees it.
///
/// The async methods are cancel safe unless they say otherwise.
#[derive(Debug, Clone)]
pub struct Cluster {
    pub(crate) node: Node,
}

/// A summary of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct ClusterInfo {
    /// The cluster's id; `None` until the cluster exists.
    #[serde(serialize_with = "quorate_core::internal::serialize_cluster_as_text")]
    pub cluster_id: Option<ClusterId>,
    /// Its name.
    pub cluster_name: String,
    /// The number of known nodes.
    pub total_nodes: usize,
    /// The leader, if one is known.
    pub leader_node: Option<LeaderNode>,
    /// A leader is known, this node reaches every voter and replica, and no voter is degraded or
    /// lagging. [`Cluster::verdict`] also covers the primary, disks and certificates, and has the next steps.
    pub is_healthy: bool,
    /// Writes are acknowledged with a single copy, because a witness stands in for the other data voter.
    /// The loss of that disk would stop the cluster and lose data.
    pub is_single_copy: bool,
    /// The number of voters.
    pub voters: usize,
    /// How many voters this node reaches, including itself.
    pub reachable: usize,
    /// The size of a majority.
    pub needed: usize,
}

/// The result of a leadership transfer.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Transferred {
    /// The new leader.
    pub leader: NodeId,
    /// Its term.
    pub term: Term,
}

/// The leader with its address.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct LeaderNode {
    /// The node id.
    pub node_id: NodeId,
    /// `host:port` of its cluster port.
    pub address: String,
}

impl LeaderNode {
    /// The host and the port of [`address`](Self::address). An IPv6 address comes without its brackets.
    #[must_use]
    pub fn host_and_port(&self) -> Option<(&str, u16)> {
        let (host, port) = self.address.rsplit_once(':')?;
        Some((host.trim_start_matches('[').trim_end_matches(']'), port.parse().ok()?))
    }
}

impl Cluster {
    /// A summary of the cluster.
    #[must_use]
    pub fn info(&self) -> ClusterInfo {
        let status = self.node.inner.published.status();
        // A change of the voters does not count before it is committed.
        let voters: Vec<&NodeId> = status.committed_configuration().voters().collect();
        let nodes = status.nodes();
        let count = |good: fn(NodeState) -> bool| {
            let states = voters.iter().filter_map(|id| nodes.get(*id));
            states.filter(|state| good(**state)).count()
        };
        let is_reached = |state| state != NodeState::Unreachable && state != NodeState::Leaving;
        let reachable = count(is_reached);
        let degraded = count(|state| state == NodeState::Degraded);
        let leader_node = self.leader_node();
        let members = status.configuration.members.iter();
        let mut replicas = members.filter(|(_, member)| member.kind == MemberKind::Replica);
        let has_copies = replicas.all(|(id, _)| nodes.get(id).copied().is_some_and(is_reached));
        let is_single_copy = status.has_single_copy;
        // With a witness, the others may have a quorum without this node, and it may not know that
        // yet.
        let may_be_left_out = status.is_behind && status.configuration.has_witness();
        ClusterInfo {
            cluster_id: status.cluster,
            cluster_name: self.node.inner.config.cluster.name.clone(),
            total_nodes: nodes.len(),
            is_healthy: leader_node.is_some()
                && reachable == voters.len()
                && degraded == 0
                && has_copies
                && !is_single_copy
                && !may_be_left_out,
            is_single_copy,
            leader_node,
            voters: voters.len(),
            reachable,
            needed: quorate_core::majority(voters.len()),
        }
    }

    /// Changes the membership: adds, promotes, removes or replaces members, or changes their
    /// priority or kind. Returns the new configuration when the change is complete and committed. A
    /// `wait` of 30 s is reasonable, because a new node may need time to respond.
    ///
    /// # Errors
    ///
    /// After [`Unknown`](crate::ErrorKind::Unknown), check the members before you repeat the request. Any other error
    /// guarantees that nothing was changed, and names the fix.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the change.
    pub async fn change(&self, change: Change, wait: Duration) -> Result<Configuration, Error> {
        if let Some(autopilot) = self.node.inner.config.autopilot_config() {
            let status = self.node.status();
            let is_running = |id: &NodeId| *id == status.node || status.connected.contains(id);
            let members = &status.configuration;
            let zones = Zones::new(members, |id| Some(&status.neighbours.get(id)?.tags));
            let leader = status.leader.as_ref();
            outlasts_autopilot(&change, members, &autopilot, leader, is_running, &zones)
                .map_err(Failure::Change)?;
        }
        let answer = self.node.inner.calls.request(Request::Change(change), wait).await;
        let configuration = answer.result(|answer| match answer {
            Answer::Changed { configuration, .. } => Some(configuration),
            _ => None,
        })?;
        Ok(configuration)
    }

    /// Transfers leadership to `to`, or to the best voter. If the leader is the only voter, its
    /// vote moves to a replica, too. Writes wait for a few round trips; none is lost. If the target
    /// does not take over within an election timeout, the leader keeps leading. Any node accepts
    /// the request. If `to` leads already, nothing changes.
    ///
    /// # Errors
    ///
    /// [`TransferError`]: `Failed` guarantees that this request did not replace the leader.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the transfer.
    pub async fn transfer_leadership(
        &self,
        to: Option<NodeId>,
        wait: Duration,
    ) -> Result<Transferred, TransferError> {
        let answer = self.node.inner.calls.request(Request::TransferLeadership { to }, wait).await;
        let transferred = answer.result(|answer| match answer {
            Answer::TransferCompleted { leader, term } => Some(Transferred { leader, term }),
            _ => None,
        })?;
        Ok(transferred)
    }

    /// Publishes the health of this node to the others, until the next report. From `Degraded` on
    /// the node is shown as `DEGRADED`, and leads only if no healthier node can. An `Unhealthy` primary hands
    /// its role over to a node that is ready.
    ///
    /// If the node also runs health checks, it publishes the worse of their status and this report.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the report may be lost.
    pub async fn report_health(&self, health: HealthDigest) {
        let inner = &self.node.inner;
        inner.health.publish(&inner.calls, |reports| reports.program = health).await;
    }

    /// Sends a payload of up to 512 bytes to all other nodes by gossip. Each receives it once, as a
    /// [`Member`](crate::status::NodeEvent::Member) event. Nodes that are partitioned, or join later, may miss it.
    /// `false` if the payload is too long, or the node is busy or stopping.
    #[must_use]
    pub fn broadcast(&self, payload: impl Into<Vec<u8>>) -> bool {
        let payload = payload.into();
        if payload.len() > quorate_membership::Broadcast::BYTES_MAX {
            return false;
        }
        let input = quorate_membership::Input::Broadcast { payload };
        self.node.inner.calls.inputs().try_send(NodeInput::Gossip(input).into()).is_ok()
    }

    /// The leader, if this node knows one.
    #[must_use]
    pub fn leader_node(&self) -> Option<LeaderNode> {
        let status = self.node.inner.published.status();
        let node_id = status.leader.clone()?;
        // Gossip has the current address, the log that of the time when the node joined.
        let now = status.neighbours.get(&node_id).map(|peer| &peer.address);
        let joined = || Some(&status.configuration.member(&node_id)?.address);
        let address = now.or_else(joined)?.clone();
        Some(LeaderNode { node_id, address })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_of_the_leader_splits_into_host_and_port() {
        let leader = |address: &str| LeaderNode {
            node_id: NodeId::new("a").unwrap(),
            address: address.to_owned(),
        };
        assert_eq!(leader("db-1:7946").host_and_port(), Some(("db-1", 7946)));
        assert_eq!(leader("[::1]:7000").host_and_port(), Some(("::1", 7000)));
    }
}
