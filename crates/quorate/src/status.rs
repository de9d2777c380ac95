//! The members of a cluster and the status of its nodes, for monitoring and operators.

pub use quorate_core::{Change, ClusterId, Configuration, LogId, Member, MemberKind, Term};
pub use quorate_election::Role;
pub use quorate_failover::{
    Change as FailoverChange, ChangeKind as FailoverKind, FailoverState, FailoverStatus,
    PrimaryFailure,
};
pub use quorate_kv::LimitKind;
pub use quorate_machine::{LimitUsage, NodeEvent, NodeState, NodeStatus, PeerStatus};
pub use quorate_membership::{Event as MemberEvent, HealthDigest, State as GossipState};
pub use quorate_replication::{Replica, WriteState, WriteStatus};
#[cfg(feature = "tokio")]
pub use quorate_tokio::TransportStats;

#[cfg(feature = "tokio")]
pub use crate::runtime::{
    ClusterInfo, LeaderNode, Leadership, Level, LockStats, NodeLag, NodeStats, OperationKindStats,
    OperationStats, Problem, Replication, ReplicationStatus, ReportedProblem, Transferred, Verdict,
};
