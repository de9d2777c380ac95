//! [`Survey`]: decides from the responses of all known nodes whether a cluster may be created or recovered.
//!
//! A node with another cluster name or other TLS settings may have the data, so `init` refuses beside it. If that is an
//! unrelated process at a lost pod's address, start the new pods with seeds instead of the registry.

use std::cmp::Reverse;
use std::time::Duration;

use quorate_core::{ClusterId, Instant, LogId, MemberKind, NodeId};
use serde::{Deserialize, Serialize};

use super::operator_advice::Remedy;
use super::{is_ephemeral, is_leaving};
use crate::status::NodeStatus;

/// How long a node must have been without a leader before it may recover the cluster. No election takes this long.
pub const LEADERLESS_MIN: Duration = Duration::from_secs(30);

/// What a node tells a survey about itself. This is a wire format, so only append fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// `None` if the node has a leader.
    leaderless_for: Option<Duration>,
    last_log: LogId,
    is_leaving: bool,
    /// Whether the node is about to create a cluster, or has created one.
    is_creator: bool,
}

impl Report {
    /// The report of the node with this status.
    #[must_use]
    pub fn new(status: &NodeStatus, leaderless_for: Duration) -> Self {
        Self {
            leaderless_for: status.leader.is_none().then_some(leaderless_for),
            last_log: status.tip,
            is_leaving: status.neighbours.get(&status.node).is_some_and(|me| is_leaving(&me.tags)),
            is_creator: false,
        }
    }

    /// Sets whether the node is about to create a cluster, or has created one.
    #[must_use]
    pub const fn of_creator(self, is_creator: bool) -> Self {
        Self { is_creator, ..self }
    }
}

/// The response of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// The node.
    pub node: NodeId,
    /// Where it responded.
    pub address: String,
    /// Its cluster; `None` if it is empty, or has yet to learn the ID.
    pub cluster: Option<ClusterId>,
    /// `None` if it is still starting.
    pub report: Option<Report>,
}

impl Response {
    /// A new node gets its data from the leader, but the cluster's ID by gossip, so it may have only the data.
    fn has_data(&self) -> bool {
        self.cluster.is_some() || self.last_index() > 0
    }

    fn may_have_leader(&self) -> bool {
        self.report.is_none_or(|report| report.leaderless_for.is_none())
    }

    /// The index of the last entry. It can be compared across clusters, because each one starts at the Unix time.
    fn last_index(&self) -> u64 {
        self.report.map_or(0, |report| report.last_log.index.0)
    }
}

/// The responses of all nodes at the addresses that one node knows. A silent node counts as missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survey {
    /// The cluster of the node that runs the survey.
    cluster: Option<ClusterId>,
    /// The node's own response comes first.
    responses: Vec<Response>,
    /// A silent node with data that has just announced a restart. It may be recovering the cluster.
    restarting: Option<NodeId>,
    empty_voters: usize,
}

impl Survey {
    /// Evaluates the responses that the node with `status` has received.
    #[must_use]
    pub fn new(
        status: &NodeStatus,
        leaderless_for: Duration,
        received: Vec<Response>,
        now: Instant,
    ) -> Self {
        let me = status.neighbours.get(&status.node);
        let mut responses = vec![Response {
            node: status.node.clone(),
            address: me.map_or_default(|me| me.address.clone()),
            cluster: status.cluster,
            report: Some(Report::new(status, leaderless_for)),
        }];
        for response in received {
            // A node may have several addresses.
            let is_repeated =
                |known: &Response| known.node == response.node && known.cluster == response.cluster;
            if !responses.iter().any(is_repeated) {
                responses.push(response);
            }
        }
        let is_silent = |id: &NodeId| responses.iter().all(|response| response.node != *id);
        let restarting = status
            .nodes_with_data(now)
            .find(|(id, peer)| is_silent(id) && !peer.state.is_live())
            .map(|(id, _)| id.clone());
        let is_empty_voter = |response: &&Response| {
            let peer = status.neighbours.get(&response.node).filter(|peer| peer.state.is_live());
            !response.has_data()
                && peer.is_some_and(|peer| {
                    peer.tags.kind == MemberKind::Voter && is_ephemeral(&peer.tags)
                })
        };
        let empty_voters = responses.iter().filter(is_empty_voter).count();
        Self { cluster: status.cluster, responses, restarting, empty_voters }
    }

    /// The step that the nodes need from an operator; `None` if the cluster works, or may still come back.
    #[must_use]
    pub fn remedy(&self) -> Option<Remedy> {
        if self.node_with_data().is_none() {
            return Some(Remedy::Init);
        }
        let newest = self.in_a_cluster().max_by_key(|response| response.last_index());
        let cluster = self.cluster.or_else(|| newest?.cluster);
        if self.nodes_of(cluster).any(Response::may_have_leader) {
            return None;
        }
        let successor = cluster.and_then(|cluster| self.successor_of(cluster));
        if successor.is_some() {
            return self.cluster.is_some().then_some(Remedy::Replace);
        }
        if self.restarting.is_some() {
            return None;
        }
        // This may name an observer although a voter has the same log. Deleting its pod makes the voter the choice.
        let (node, report) = self
            .nodes_of(cluster)
            .filter_map(|response| Some((&response.node, response.report?)))
            .filter(|(_, report)| !report.is_leaving && report.leaderless_for.is_some())
            .max_by_key(|(node, report)| (report.last_log, Reverse(*node)))?;
        (report.leaderless_for >= Some(LEADERLESS_MIN)).then(|| Remedy::Recover(node.clone()))
    }

    /// A node that has data, if there is any. No cluster may be created then.
    #[must_use]
    pub fn node_with_data(&self) -> Option<&NodeId> {
        let response = self.in_a_cluster().chain(self.nodes_of(None)).next();
        response.map(|response| &response.node).or(self.restarting.as_ref())
    }

    /// Of the other nodes that are creating a cluster, the one with the lowest name.
    #[must_use]
    pub fn other_creator(&self) -> Option<&NodeId> {
        let is_creator =
            |response: &&Response| response.report.is_some_and(|report| report.is_creator);
        self.responses.iter().filter(is_creator).map(|response| &response.node).min()
    }

    /// The nodes that have responded, including the one that runs the survey.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeId> {
        self.responses.iter().map(|response| &response.node)
    }

    /// The responses of the nodes that belong to a cluster.
    pub fn in_a_cluster(&self) -> impl Iterator<Item = &Response> {
        self.responses.iter().filter(|response| response.cluster.is_some())
    }

    /// A node of another cluster that may have taken the place of `cluster`, because it works or has newer data.
    #[must_use]
    pub fn successor_of(&self, cluster: ClusterId) -> Option<&Response> {
        let last_index = self.nodes_of(Some(cluster)).map(Response::last_index).max().unwrap_or(0);
        self.in_a_cluster()
            .filter(|response| response.cluster != Some(cluster))
            .find(|response| response.may_have_leader() || response.last_index() > last_index)
    }

    /// How many empty ephemeral nodes see each other and could vote, including the one that runs the survey.
    #[must_use]
    pub const fn empty_voters(&self) -> usize {
        self.empty_voters
    }

    /// The nodes with data of `cluster`. `None` selects those that don't know whose data they have.
    fn nodes_of(&self, cluster: Option<ClusterId>) -> impl Iterator<Item = &Response> {
        self.responses
            .iter()
            .filter(move |response| response.has_data() && response.cluster == cluster)
    }
}
