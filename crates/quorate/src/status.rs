//! Figures and details of a running node, for monitoring and operators.

#[cfg(feature = "tokio")]
pub use crate::runtime::{
    BackupError, DiskLease, KeyStatus, KeyringError, Level, Local, LockStats, NodeLag,
    OperationKindStats, OperationStats, Resubmitted, RolledBackBatch, RolledBackWrite,
    RolledBackWrites, Verdict,
};
pub use quorate_election::{BootstrapStatus, Role};
#[cfg(feature = "health")]
pub use quorate_health::{ComponentType, InvalidCheck, Overall, Recovery};
pub use quorate_machine::{LimitUsage, Remedy};
pub use quorate_membership::{
    Counters as GossipCounters, Event as MemberEvent, HealthDigest, State as GossipState,
};
pub use quorate_replication::{
    Distrust, Lag, PeerState, Position, Replica, WriteState, WriteStatus,
};
#[cfg(feature = "tokio")]
pub use quorate_storage::{DataDirError, OpenError};
#[cfg(feature = "tokio")]
pub use quorate_tokio::{BindError, KeyError, KeyringError as RingError, TransportStats};
