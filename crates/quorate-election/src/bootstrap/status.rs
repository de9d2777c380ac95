//! [`BootstrapStatus`]: what a bootstrap is waiting for, as data and as text for operators.

use std::collections::BTreeSet;
use std::fmt;

use quorate_core::{ClusterId, NodeId};

/// The state of the bootstrap, for operators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BootstrapStatus {
    /// This node belongs to a cluster.
    Formed(ClusterId),
    /// A cluster exists, and this node waits to be added.
    Joining(ClusterId),
    /// There are no seeds and `min_nodes` is above 1. Another node must contact this one.
    NoSeeds,
    /// This node only joins clusters, and knows of none yet.
    OnlyJoins,
    /// This node creates no cluster, because this seed name has several addresses. It still joins one.
    AmbiguousSeed(String),
    /// Too few addresses of the seed list answer.
    WaitingForSeeds {
        /// The number of addresses that answer.
        heard: usize,
        /// The number of addresses in the list.
        listed: usize,
    },
    /// Too few nodes are discovered.
    WaitingForNodes {
        /// The number of discovered nodes.
        seen: usize,
        /// The number of nodes that are needed.
        min_nodes: usize,
    },
    /// Too few data nodes are discovered, [beside a witness](Self::beside_witness), which does not count.
    WaitingForDataNodes {
        /// The number of discovered data nodes.
        seen: usize,
        /// The number of data nodes that are needed.
        min_nodes: usize,
    },
    /// This node waits for the proposal of another node.
    WaitingFor(NodeId),
    /// This node has sent a proposal. These nodes have not answered yet.
    Asking(BTreeSet<NodeId>),
}

impl BootstrapStatus {
    /// The same status for a cluster with a witness. Its text says that a witness is no candidate.
    #[must_use]
    pub fn beside_witness(self) -> Self {
        match self {
            Self::WaitingForNodes { seen, min_nodes } => {
                Self::WaitingForDataNodes { seen, min_nodes }
            }
            other => other,
        }
    }
}

impl fmt::Display for BootstrapStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Formed(cluster) => write!(f, "member of cluster {cluster}"),
            Self::Joining(cluster) => write!(f, "waiting to be added to cluster {cluster}"),
            Self::NoSeeds => {
                f.write_str("waiting for another node: no seeds are set and min_nodes is above 1")
            }
            Self::OnlyJoins => f.write_str(
                "looking for a cluster to join: a node with seeds and min_nodes = 1 creates none",
            ),
            Self::AmbiguousSeed(name) => write!(
                f,
                "creating no cluster, because the seed {name} has several addresses, and different DNS answers could \
                 create two: list each node as a seed, or use peer discovery"
            ),
            Self::WaitingForSeeds { heard, listed } => {
                write!(
                    f,
                    "waiting for seeds: {heard} of {listed} are responding, a majority is needed"
                )
            }
            Self::WaitingForNodes { seen, min_nodes } => {
                write!(f, "waiting for nodes: {seen} of {min_nodes} are found")
            }
            Self::WaitingForDataNodes { seen, min_nodes } => {
                write!(f, "waiting for nodes: {seen} of {min_nodes} are found, ")?;
                f.write_str("and a witness, which does not count: start another data node")?;
                if *min_nodes > 2 {
                    f.write_str(
                        ", or set min_nodes = 2 on all nodes, which is enough with a witness",
                    )?;
                }
                Ok(())
            }
            Self::WaitingFor(node) => write!(f, "waiting for {node} to propose the first members"),
            Self::Asking(missing) => {
                f.write_str("waiting for the answer of")?;
                for id in missing {
                    write!(f, " {id}")?;
                }
                Ok(())
            }
        }
    }
}
