//! A running node: drives the [`NodeMachine`](crate::NodeMachine) with sockets, a storage thread
//! and a clock.

mod backup;
mod builder;
mod calls;
mod certificates;
mod changes;
mod client_waits;
mod clients;
mod disk_lease;
mod disk_progress;
mod draining;
mod effects;
mod error;
mod failover;
mod gossip_heard;
#[cfg(feature = "health")]
mod health;
mod health_reports;
mod keyring;
mod known_peers;
mod lock_service;
mod lock_turns;
mod locks;
#[cfg(feature = "multi-master")]
mod merged;
mod named_master;
mod newest_state;
mod node;
mod operations;
mod own_warnings;
mod power_loss;
mod readiness;
mod refusals;
mod replication;
mod rolled_back;
mod size_advice;
mod start;
mod state;
mod state_machine;
mod stop_guards;
mod unserved_api;
mod verdict;
mod watches;

pub use backup::BackupError;
pub use builder::NodeBuilder;
pub use disk_lease::DiskLease;
pub use draining::StopDelay;
pub use error::{ReadError, StartError, StopReason, TransferError, WriteError};
pub use failover::Failover;
pub use keyring::{KeyStatus, Keyring, KeyringError};
pub use lock_turns::LockStats;
pub use locks::Lock;
pub use node::{Cluster, ClusterInfo, LeaderNode, Node, Transferred};
pub use operations::{OperationKindStats, OperationStats};
pub use readiness::NotReady;
pub use replication::{NodeLag, Replication, ReplicationStatus};
pub use rolled_back::{Resubmitted, RolledBackBatch, RolledBackWrite, RolledBackWrites};
pub use state::{Local, Session, State};
pub use state_machine::{ApplyError, StateMachineHandle};
pub use stop_guards::StopGuard;
pub use verdict::{Level, Verdict};
pub use watches::Watch;
