//! The members of a cluster and the status of its nodes, for monitoring and operators.

pub use quorate_core::{Change, ClusterId, Configuration, LogId, Member, MemberKind, Term};
pub use quorate_election::{BootstrapStatus, Role};
pub use quorate_failover::{
    Change as FailoverChange, ChangeKind as FailoverKind, FailoverState, FailoverStatus,
    PrimaryFailure,
};
pub use quorate_machine::{NodeEvent, NodeState, NodeStatus, PeerStatus, Remedy};
pub use quorate_membership::{Event as MemberEvent, HealthDigest, State as GossipState};
pub use quorate_replication::{
    Distrust, Lag, PeerState, Position, Replica, WriteState, WriteStatus,
};

#[cfg(feature = "tokio")]
pub use crate::runtime::{
    ClusterInfo, KeyStatus, Keyring, LeaderNode, Leadership, Level, NodeLag, Problem, Replication,
    ReplicationStatus, ReportedProblem, Resubmitted, RolledBackBatch, RolledBackWrite,
    RolledBackWrites, StopGuard, Transferred, Verdict,
};

// These are documented elsewhere, or serve only quorate's own crates.
#[cfg(feature = "health")]
#[doc(hidden)]
pub use quorate_health::{ComponentType, InvalidCheck, Overall, Recovery};
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub use {
    crate::runtime::{
        BackupError, DiskLease, FailingJob, JobProblem, KeyringError, Local, LockStats,
        OperationKindStats, OperationStats, is_primary_failing,
    },
    quorate_storage::{DataDirError, OpenError},
    quorate_tokio::{
        BindError, DurationHistogram, KeyError, KeyringError as RingError, TransportStats,
    },
};
#[doc(hidden)]
pub use {quorate_machine::LimitUsage, quorate_membership::Counters as GossipCounters};
