//! The public handles to a running node.

mod cluster;
pub(super) mod ephemeral;
pub(super) mod failover;
mod fitness;
#[cfg(feature = "health")]
pub(super) mod health_checks;
mod node;
mod readiness;
mod replication;
mod rolled_back_writes;
pub(super) mod shutdown;

pub use self::cluster::{Cluster, ClusterInfo, LeaderNode, Transferred};
pub use self::ephemeral::init::InitError;
pub use self::ephemeral::live_recovery::RecoverError;
pub use self::failover::Failover;
pub use self::node::Node;
pub use self::replication::{NodeLag, Replication, ReplicationStatus};
pub use self::rolled_back_writes::{
    Resubmitted, RolledBackBatch, RolledBackWrite, RolledBackWrites,
};
pub use self::shutdown::StopDelay;
