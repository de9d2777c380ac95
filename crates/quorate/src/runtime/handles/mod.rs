//! The public handles to a running node.

mod cluster;
pub(super) mod creation;
pub(super) mod failover;
#[cfg(feature = "health")]
pub(super) mod health_checks;
mod leaving;
mod node;
mod readiness;
pub(super) mod recovery;
mod replication;
mod rolled_back;
pub(super) mod shutdown;
pub(super) mod survey;

pub use self::cluster::{Cluster, ClusterInfo, LeaderNode, Transferred};
pub use self::creation::InitError;
pub use self::failover::Failover;
pub use self::node::Node;
pub use self::readiness::NotReady;
pub use self::recovery::RecoverError;
pub use self::replication::{NodeLag, Replication, ReplicationStatus};
pub use self::rolled_back::{Resubmitted, RolledBackBatch, RolledBackWrite, RolledBackWrites};
pub use self::shutdown::StopDelay;
