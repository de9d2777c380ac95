//! Setup of a [`NodeMachine`](crate::NodeMachine), and the errors that prevent its start.

use std::time::Duration;

use quorate_core::{BootEpoch, BootstrapProposal, DiskId, NodeId};
use quorate_election::{self as election, BootstrapConfig};
use quorate_kv::{Limits, OtherStateMachine};
use quorate_membership::{self as membership, Tags};
use quorate_replication as replication;

use crate::state_machine::Unreadable;

/// Everything that a node needs besides the contents of its disk.
#[derive(Debug, Clone)]
pub struct NodeSetup {
    /// The permanent node id.
    pub me: NodeId,
    /// Timing and priority.
    pub election: election::Config,
    /// Batches, windows, compaction.
    pub replication: replication::Config,
    /// Limits of the shared state.
    pub limits: Limits,
    /// The cluster name, this node's address, its seeds, and the gossip timing.
    pub membership: membership::Config,
    /// The tags that gossip publishes for this node; the cluster is filled in. With the kind
    /// [`Witness`](quorate_core::MemberKind::Witness) the node holds no data.
    pub tags: Tags,
    /// The number of first members of a new cluster.
    pub bootstrap: BootstrapConfig,
    /// How often a node was started on the data directory, this time included.
    pub boot: BootEpoch,
    /// The id of the data directory. It must be durable before the node is created.
    pub disk: DiskId,
    /// Whether a process ran on the data directory before. Then peers may remember more than the
    /// disk holds.
    pub was_used: bool,
    /// A random number for this process. It distinguishes two processes with the same node id.
    pub instance: u64,
    /// The first members and the cluster's id, if they are configured instead of agreed by the
    /// bootstrap. Must be the same on all first members; ignored by a node that has a configuration
    /// on its disk.
    pub founders: Option<BootstrapProposal>,
    /// The autopilot's settings while this node leads; `None` to change members on request only.
    pub autopilot: Option<AutopilotConfig>,
}

/// Settings of the automatic membership changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AutopilotConfig {
    /// The highest number of voters to promote learners to; odd.
    pub max_voters: usize,
    /// How long a learner must be healthy and caught up before it becomes a voter. A longer time
    /// keeps unstable nodes from voting.
    pub stabilisation: Duration,
    /// How long a member must be unreachable before a learner replaces it. Set it above the time of
    /// a restart or an upgrade, because each replacement copies the state.
    pub replace_after: Duration,
    /// For clusters of exactly two nodes. `true`: one node votes and the other is a replica, so the
    /// loss of the replica stops nothing, but later writes are on one disk. `false`: both vote, and
    /// the loss of either stops the cluster.
    pub lone_voter: bool,
}

impl Default for AutopilotConfig {
    fn default() -> Self {
        Self {
            max_voters: 5,
            stabilisation: Duration::from_secs(5),
            replace_after: Duration::from_secs(60),
            lone_voter: false,
        }
    }
}

/// Why a node cannot start on this data directory.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The directory belongs to another node.
    #[error(
        "the data directory belongs to node `{theirs}`, not to `{ours}`: give each node its own"
    )]
    OtherNode {
        /// The configured node id.
        ours: NodeId,
        /// The node id in the directory.
        theirs: NodeId,
    },
    /// The directory belongs to a witness, and this node is none.
    #[error(
        "the data directory belongs to a witness and holds no data: start the node as a witness, \
         or with an empty directory"
    )]
    OfWitness,
    /// The directory holds data, and this node is a witness.
    #[error("the data directory holds data, but this node is a witness: give it an empty one")]
    HoldsData,
    /// The directory has the data of a state machine that this program does not have.
    #[error(transparent)]
    StateMachine(OtherStateMachine),
    /// This release cannot read the newest snapshot, or a command after it.
    #[error("the data directory holds what this release cannot read")]
    Snapshot(#[from] quorate_core::RestoreError),
}

impl From<Unreadable> for NodeError {
    fn from(why: Unreadable) -> Self {
        why.state_machine.map_or(Self::Snapshot(why.error), Self::StateMachine)
    }
}
