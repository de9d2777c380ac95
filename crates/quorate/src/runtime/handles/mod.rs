//! The public handles to a running node.

mod cluster;
pub(crate) mod creation;
pub(crate) mod ephemeral;
pub(crate) mod failover;
mod fitness;
#[cfg(feature = "health")]
pub(super) mod health_checks;
pub(crate) mod node;
mod readiness;
pub(crate) mod replication;
mod rolled_back_writes;
pub(crate) mod shutdown;

pub use self::cluster::{Cluster, ClusterInfo, LeaderNode, Transferred};
pub use self::creation::init::InitError;
pub use self::ephemeral::live_recovery::RecoverError;
pub use self::failover::Failover;
pub use self::node::{Node, NodeStats};
pub use self::replication::{NodeLag, Replication, ReplicationStatus};
pub use self::rolled_back_writes::{
    Resubmitted, RolledBackBatch, RolledBackWrite, RolledBackWrites,
};
