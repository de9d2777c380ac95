//! High availability that runs inside your Rust service, with no separate coordination cluster to operate.
//!
//! Each process of your service embeds a node. The nodes discover each other and detect failures with SWIM gossip, and
//! use Raft to elect a leader and replicate a linearizable key-value store. On top of that store, quorate provides
//! typed collections, watches, distributed locks with fencing tokens, singleton jobs and primary failover. With the
//! default settings, an acknowledged write survives the loss of any minority of the voters.
//!
//! This is the crate that most services depend on. Add `quorate-api` for the HTTP API, dashboard and metrics, and use
//! `quorate-client` in processes that need the cluster's state without being members.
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
//!     let node = Node::builder(config).start().await?; // creates a single-node cluster
//!     let stock = node.state().collection::<u32>("stock/");
//!     stock.set("apples", &50).await?;
//!     let left = stock.update("apples", |left| *left -= 1).await?; // an atomic read-modify-write
//!     println!("{left} apples left");
//!     node.shutdown().await;
//!     Ok(())
//! }
//! ```
//!
//! This runs a single node. `README.md` starts a cluster of three, `docs/tutorial.md` builds a service step by step,
//! and `examples/examples/` has complete programs to copy.
//!
//! # A tour of the API
//!
//! Build a [`Config`], pass it to `Node::builder`, and start the node. Everything else is reached through the [`Node`]:
//!
//! - `node.state()` returns [`State`], the handle to the key-value store. It reads and writes bytes, and offers
//!   compare-and-swap, [`Transaction`]s and watches. You can use it on any node; requests are forwarded to the leader.
//! - `state.collection::<T>(prefix)` returns a [`Collection`] of serde values, with atomic updates and safe retries. A
//!   [`Mirror`] caches a collection locally, and `Collection::register` publishes a value for service discovery.
//! - `state.lock(name, ttl)` returns a [`Lock`] guard that renews itself and carries a [`FencingToken`].
//! - `node.job(name)` returns a [`Job`], which runs on one node at a time. `node.failover()` returns [`Failover`],
//!   which makes one node the primary and replaces it when it fails.
//! - `node.machine()` accesses your own replicated [`StateMachine`], if you passed one to the builder.
//! - `node.cluster()` lists and changes the members. `node.leadership()`, `node.status()` and `node.events()` let you
//!   observe the node.
//! - `node.runner()` runs your servers and background tasks, and shuts them down before the node.
//!
//! Every write ends in one of three ways: it succeeded, it failed and had no effect, or its outcome is *unknown*, for
//! example because it timed out during a network partition. Collections report the last case as `ErrorKind::Unknown`.
//!
//! The [`config`] module has all options, [`status`] has the types for monitoring, and `offline` inspects and repairs
//! the data directory of a stopped node. [`machine`] exposes the node as a sans-I/O state machine, which is the code
//! that both `Node` and the simulator (`quorate-sim`) drive.
//!
//! # Cargo features
//!
//! | Feature | Enables |
//! |---|---|
//! | `tokio` (default) | `Node` and its handles. Without it, you get only the configuration and the sans-I/O node. |
//! | `cron` | `Job::cron`: jobs on a cron schedule |
//! | `health` | `Node::health`: health checks for databases, queues and disks |
//! | `multi-master` | `Node::merged`: CRDTs that stay writable during a network partition |
//! | `axum` | returning `Error` from an axum handler |
//! | `srv` | DNS SRV names as seeds |
//!
//! # Invariants
//!
//! - **X22** A node sends nothing after its disk lease (`DiskLease`) has expired, because another node may use the disk
//!   from then on.
//!
//! The invariants of each protocol are listed in the crate that implements it.
//!
#![cfg_attr(
    not(feature = "tokio"),
    doc = "[`Collection`]: #cargo-features
[`Failover`]: #cargo-features
[`Job`]: #cargo-features
[`Lock`]: #cargo-features
[`Mirror`]: #cargo-features
[`Node`]: #cargo-features
[`State`]: #cargo-features"
)]

/// Compiles the examples in the manual.
#[cfg(all(doctest, feature = "tokio"))]
mod documentation {
    #[doc = include_str!("../../../docs/guides/failover.md")]
    struct Failover;
    #[doc = include_str!("../../../docs/operations/ephemeral.md")]
    struct Ephemeral;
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
    #[cfg(all(feature = "health", feature = "multi-master"))]
    #[doc = include_str!("../../../docs/guides/swapping.md")]
    struct Swapping;
    #[doc = include_str!("../../../docs/guides/state-machine.md")]
    struct OwnStateMachine;
    #[doc = include_str!("../../../docs/guides/state.md")]
    struct State;
}

pub mod config;
mod deprecated;
pub mod machine;
/// The types of [jobs](Job): their runs, and the commands and status for operators.
#[cfg(feature = "tokio")]
pub mod jobs {
    pub use quorate_lock::{
        CurrentRun, JobError, JobState, JobStatus, Jobs, LastSuccess, Outcome, PastRun, RunError,
    };
    #[cfg(feature = "cron")]
    pub use quorate_lock::{Missed, Run, Scheduled};
}
/// Multi-master data (CRDTs) that every data node can write; see [`Node::merged`].
#[cfg(feature = "multi-master")]
pub mod merged {
    pub use quorate_multi_master::{
        Conflict, ConsistencyLevel, Key, MasterStatus, Merged, StartError, Value, Write, WriteError,
    };
}
#[cfg(feature = "tokio")]
pub mod offline;
#[cfg(feature = "tokio")]
mod platform;
#[cfg(feature = "tokio")]
mod runtime;
pub mod status;

/// The traits through which you can swap a part of a node, their adapters, and their conformance suites.
/// `docs/guides/swapping.md` shows how to use them.
#[cfg(feature = "tokio")]
pub mod parts {
    pub use quorate_core::{
        Asked, BoxFuture, ClusterRecord, Disk, DiskFile, DiskId, DnsPeers, FixedMaster,
        MasterNomination, MasterSource, NamedMaster, PeerSource, Unanswered,
    };
    pub use quorate_dist_state::running::{Link, State, check_link};
    #[cfg(feature = "health")]
    pub use quorate_health::{Checker, ComponentType, check_checker};
    pub use quorate_lock::{
        LockMaster, MemoryLocks, Registry, check_lock_service, check_lock_service_pair,
        check_master_source, check_peer_source,
    };
    pub use quorate_storage::check_disk;
}

// What a service needs to run a node.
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
    ApplyError, Cluster, ClusterInfo, Collection, Failover, InitError, Keyring, LeaderNode,
    Leadership, Lock, Node, NodeBuilder, NotReady, ReadError, RecoverError, Replication,
    ReplicationStatus, Runner, Session, StartError, State, StateMachineHandle, StopDelay,
    StopGuard, StopReason, TransferError, Transferred, Watch, WriteError,
};

// Keeps the root paths of these items working for existing programs.
#[doc(hidden)]
pub use {config::*, deprecated::*, machine::*, status::*};
