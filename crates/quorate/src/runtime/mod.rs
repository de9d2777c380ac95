//! A running node: drives the [`NodeMachine`](quorate_machine::NodeMachine) with sockets, a storage thread and a clock.
//!
//! Each module uses only those above it in this list, and `cargo xtask tidy` checks that:
//!
//! 1. `error`: the errors of calls, and why a node stops.
//! 2. `upgrades`: dry runs, which keep a command out of the log until all members can apply it.
//! 3. `inner`: the state that the handles share with the node's loop.
//! 4. `link`: the shared state through this node or another backend, with locks and watches.
//! 5. `clients`: the server for remote clients.
//! 6. `handles`: `Node`, `Cluster` and the other public handles.
//! 7. `diagnosis`: collects the facts for the health summary.
//! 8. `driver`: start, event loop and shutdown.

mod clients;
pub(crate) mod diagnosis;
pub(crate) mod driver;
mod error;
pub(crate) mod handles;
pub(crate) mod inner;
pub(crate) mod link;
mod upgrades;

pub use diagnosis::is_primary_failing;
pub use driver::{DiskLease, LoadProgress, NodeBuilder, StartError};
pub use error::{StopReason, TransferError};
pub use handles::{
    Cluster, ClusterInfo, Failover, InitError, LeaderNode, Node, NodeLag, NodeStats, RecoverError,
    Replication, ReplicationStatus, Resubmitted, RolledBackBatch, RolledBackWrite,
    RolledBackWrites, Transferred,
};
pub use inner::{
    KeyStatus, Keyring, KeyringError, Leadership, LockStats, OperationKindStats, OperationStats,
};
pub use link::{ApplyError, BackupError, StateMachineHandle, connect};
pub use quorate_status::{Level, NotReady, Problem, ReportedProblem, StopGuard, Verdict};
