//! High availability for a Rust service, inside its own process: a cluster with one elected leader,
//! and a shared key-value state that survives the loss of any minority of its nodes.
//!
//! `Node` (feature `tokio`, on by default) is a running node with sockets, a disk and a clock. It
//! drives [`NodeMachine`], which composes quorate's protocols without any I/O. The simulator runs
//! the same machine.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate = { path = "../quorate/crates/quorate" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```no_run
//! # #[cfg(feature = "tokio")]
//! use quorate::{Config, Node};
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let config = Config::builder().data_dir("data").enable_state().build()?;
//!     let node = Node::builder(config).start().await?; // creates a cluster of one node
//!     let written = node.state().set("greeting", "hello").await?;
//!     println!("held on disk by {:?}", written.acked);
//!     node.shutdown().await;
//!     Ok(())
//! }
//! ```
//!
//! `README.md` has a cluster of three nodes, and `examples/examples/` has programs to copy.
//!
//! # Invariants
//!
//! - **X22** A node sends nothing after its disk lease is over, because another node may use the
//!   disk from then on (`DiskLease`).
//!
//! The invariants of the protocols are in the crates that implement them. HTTP is in `quorate-api`.

/// Compiles the examples of the documentation.
#[cfg(all(doctest, feature = "tokio"))]
mod documentation {
    #[doc = include_str!("../../../docs/guides/failover.md")]
    struct Failover;
    #[cfg(feature = "health")]
    #[doc = include_str!("../../../docs/guides/health.md")]
    struct Health;
    #[cfg(feature = "cron")]
    #[doc = include_str!("../../../docs/guides/jobs.md")]
    struct Jobs;
    #[doc = include_str!("../../../docs/guides/leadership.md")]
    struct Leadership;
    #[doc = include_str!("../../../docs/guides/locks.md")]
    struct Locks;
    #[doc = include_str!("../../../docs/guides/state-machine.md")]
    struct OwnStateMachine;
    #[doc = include_str!("../../../docs/guides/state.md")]
    struct State;
}

pub mod config;
mod deprecated;
pub mod machine;
/// Jobs at times of the calendar: see [`Job::cron`].
#[cfg(feature = "cron")]
pub mod jobs {
    pub use quorate_lock::{Missed, Run, RunError, Scheduled};
}
/// Data that several masters write at once: see [`Node::merged`].
#[cfg(feature = "multi-master")]
pub mod merged {
    pub use quorate_multi_master::{
        Conflict, ConsistencyLevel, Key, MasterStatus, Merged, StartError, Value, Write, WriteError,
    };
}
#[cfg(feature = "tokio")]
pub mod offline;
#[cfg(feature = "tokio")]
mod runtime;
pub mod status;

// For services that run a node.
#[doc(inline)]
pub use config::{Config, ConfigBuilder, ConfigError, Preset, ReplicationMode, Strategy, Timing};
#[doc(inline)]
pub use machine::{NodeEvent, NodeState, NodeStatus};
pub use quorate_core::{
    Applied, Change, ClusterId, Configuration, Durability, Instant, LockService, LogId, Member,
    MemberKind, NodeId, Term,
};
#[cfg(feature = "tokio")]
pub use quorate_dist_state::running::{
    BoxError, Changes, Entry, Error, ErrorKind, Event, Events, Mirror, RunnerError, Shutdown,
};
pub use quorate_dist_state::{
    Committed, Condition, Expected, Failure, FencingToken, IntoKey, Item, KeyChange, Listing,
    LockError, LockInfo, NotDone, Page, Ran, ReadLevel, Revision, Seen, Staleness, Swapped,
    Transaction, UnknownOutcome, Watched, Written,
};
#[cfg(feature = "tokio")]
pub use quorate_failover::MoveError as FailoverError;
pub use quorate_failover::{
    Change as FailoverChange, ChangeKind as FailoverKind, FailoverMode, FailoverPolicy,
    FailoverRole, FailoverState, FailoverStatus,
};
#[cfg(feature = "health")]
pub use quorate_health::{
    Check, Checker, ComponentHealth, DiskCheck, Finding, Health, HealthStatus, Probe,
};
#[cfg(feature = "tokio")]
pub use quorate_lock::Job;
pub use quorate_raft::{EncodedStateMachine, StateMachine};
pub use quorate_replication::ConsistencyLevel;
#[cfg(feature = "tokio")]
pub use runtime::{
    ApplyError, Cluster, ClusterInfo, Collection, Failover, Keyring, LeaderNode, Leadership, Lock,
    Node, NodeBuilder, NotReady, ReadError, Replication, ReplicationStatus, Runner, Session,
    StartError, State, StateMachineHandle, StopDelay, StopGuard, StopReason, TransferError,
    Transferred, Watch, WriteError,
};

// The paths that these had before the modules existed.
#[doc(hidden)]
pub use {config::*, deprecated::*, machine::*, status::*};
