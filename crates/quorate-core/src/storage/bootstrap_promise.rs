//! The durable state of the cluster bootstrap, which is a single-decree Paxos.

use serde::{Deserialize, Serialize};

use crate::consensus::configuration::Configuration;
use crate::id::{ClusterId, NodeId};

/// A ballot number of the bootstrap, which is a single-decree Paxos. Ordered by its fields.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct BootstrapBallot {
    /// The round. A proposer uses a higher round than all rounds that it has seen.
    pub round: u64,
    /// The proposer's priority.
    pub priority: u8,
    /// The proposer; `None` only in the lowest ballot.
    pub proposer: Option<NodeId>,
}

/// The proposed ID and first configuration of a new cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapProposal {
    /// The new cluster ID.
    pub cluster: ClusterId,
    /// The first members.
    pub configuration: Configuration,
}

/// The durable state of a node as an acceptor during the bootstrap, as in single-decree Paxos.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BootstrapPromise {
    /// The node has promised to accept no proposal with a lower ballot.
    pub promised: BootstrapBallot,
    /// The last accepted proposal and its ballot.
    pub accepted: Option<(BootstrapBallot, BootstrapProposal)>,
}
