//! High availability that runs inside your Rust service, with no separate coordination cluster to operate.
//!
//! Each process of your service embeds a node. The nodes discover each other and detect failures with SWIM gossip, and
//! use Raft to elect a leader and replicate a linearizable key-value store. On top of that store, quorate provides
//! typed collections, watches, distributed locks with fencing tokens, singleton jobs and primary failover. With the
//! default settings, an acknowledged write survives the loss of any minority of the voters.
//!
//! The same code also runs without a node, on a remote cluster or on PostgreSQL: see [`connect`].
//!
//! This is the crate that most services depend on. Add `quorate-api` for the HTTP API, dashboard and metrics.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate = { git = "REPOSITORY" }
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
//! This runs a single node. The [README](REPOSITORY/blob/HEAD/README.md) starts a cluster of three,
//! [`tutorial.md`](REPOSITORY/blob/HEAD/docs/tutorial.md) builds a service step by step,
//! and [`examples`](REPOSITORY/tree/HEAD/examples/examples) has complete programs to copy.
//!
//! # A tour of the API
//!
//! Nearly everything goes through a [`State`]. Get one from a [`Node`] in your process, or [`connect`] to a backend.
//!
//! | Task | Call |
//! |---|---|
//! | start | `Node::builder(config).start()` and `node.state()`, or `connect(url)` |
//! | read and write | `state.collection::<T>(prefix)` returns a [`Collection`], with `get`, `list`, `set`, `create`, `update` and `delete` |
//! | change several keys atomically | `state.transact(..)` passes a [`Tx`] to your closure |
//! | watch or cache | a collection's `watch` yields each [`Event`], and `mirror` keeps a local [`Mirror`] |
//! | lock | `state.lock(name, ttl)` returns a [`Lock`] that renews itself and carries a [`FencingToken`] |
//! | run on one node | `state.job(name)` returns a [`Job`]; add `every` or `cron` for a schedule, and pass it to `runner.job(..)` |
//! | balance many jobs | `state.spread(name).job(..)` |
//! | stop | `state.runner()` runs your servers, jobs and tasks until SIGTERM; scripts and tests call `node.shutdown()` |
//! | test | `connect("memory://")` needs no port or disk, and follows tokio's paused clock |
//!
//! A node also offers `failover()`, which makes one node the primary ([`Failover`]), `machine()` for your own replicated
//! [`StateMachine`], and `cluster()`, which lists and changes the members.
//!
//! Every write ends in one of three ways: it succeeded, it failed and had no effect, or its outcome is *unknown*, for
//! example because it timed out during a network partition. Every call reports the last case as `ErrorKind::Unknown`.
//!
//! This page lists what an ordinary service names. All other types are in the module of their topic.
//!
//! # Cargo features
//!
//! | Feature | Enables |
//! |---|---|
//! | `tokio` (default) | `Node` and its handles. Without it, you get only the configuration and the plain types. |
//! | `client` | `connect` to a remote cluster |
//! | `postgres` | `connect` to a PostgreSQL database |
//! | `cron` | `Job::cron`: jobs on a cron schedule |
//! | `health` | `Node::health`: health checks for databases, queues and disks |
//! | `multi-master` | `Node::merged`: CRDTs that stay writable during a network partition |
//! | `axum` | returning `Error` from an axum handler |
//! | `srv` | DNS SRV names as seeds |
//!
#![cfg_attr(
    not(feature = "tokio"),
    doc = "[`Collection`]: #cargo-features
[`connect`]: #cargo-features
[`Event`]: #cargo-features
[`Failover`]: #cargo-features
[`Job`]: #cargo-features
[`Lock`]: #cargo-features
[`Mirror`]: #cargo-features
[`Node`]: #cargo-features
[`State`]: #cargo-features
[`Tx`]: #cargo-features"
)]

// The invariants of each protocol are listed in the crate that implements it. This crate adds one:
//
// - **X22** A node sends nothing after its disk lease (`DiskLease`) has expired, because another node may use the disk
//   from then on.

/// Compiles the examples in the manual and on the pages of the crates.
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
    #[doc = include_str!("../../../docs/guides/locks.md")]
    struct Locks;
    #[cfg(feature = "multi-master")]
    #[doc = include_str!("../../../docs/guides/multi-master.md")]
    struct MultiMaster;
    #[doc = include_str!("../../../docs/guides/swapping.md")]
    struct Swapping;
    #[doc = include_str!("../../../docs/guides/state-machine.md")]
    struct OwnStateMachine;
    #[doc = include_str!("../../../docs/guides/state.md")]
    struct State;

    #[cfg(feature = "health")]
    #[doc = include_str!("../../quorate-health/README.md")]
    struct HealthCrate;
    #[cfg(feature = "multi-master")]
    #[doc = include_str!("../../quorate-multi-master/README.md")]
    struct MultiMasterCrate;
    #[doc = include_str!("../../quorate-offline/README.md")]
    struct OfflineCrate;
    #[doc = include_str!("../../quorate-raft/README.md")]
    struct RaftCrate;
    #[doc = include_str!("../../quorate-storage/README.md")]
    struct StorageCrate;
}

pub mod config;
#[cfg(feature = "tokio")]
pub mod errors;
#[cfg(feature = "tokio")]
pub mod internal;
/// Health checks for databases, queues and disks; see [`Node::health`].
#[cfg(feature = "health")]
pub mod health {
    pub use quorate_health::{
        Check, CheckResult, ComponentHealth, ComponentType, DiskCheck, Finding, Health,
        HealthStatus, InvalidCheck, Overall, Probe, Recovery,
    };
}
/// The types of [jobs](Job): their runs, and the commands and status for operators.
#[cfg(feature = "tokio")]
pub mod jobs {
    pub use quorate_lock::{
        BoxedWork, CurrentRun, JobError, JobSource, JobState, JobStatus, Jobs, LastSuccess,
        Outcome, PastRun, RunError, Runnable, Spread,
    };
    #[cfg(feature = "cron")]
    pub use quorate_lock::{Missed, Run, Scheduled};
}
/// Multi-master data (CRDTs) that every data node can write; see [`Node::merged`].
#[cfg(feature = "multi-master")]
pub mod merged {
    pub use quorate_multi_master::{
        Conflict, ConsistencyLevel, Key, MasterStatus, Merged, MultiMasterStartError, Value, Write,
        WriteError,
    };
}
#[cfg(feature = "tokio")]
pub mod offline;
#[cfg(feature = "tokio")]
pub mod parts;
#[cfg(feature = "tokio")]
mod platform;
#[cfg(feature = "tokio")]
mod runtime;
pub mod state;
pub mod status;

// What an ordinary service names. `cargo xtask tidy` checks this list.
pub use quorate_config::{Config, ConfigBuilder};
pub use quorate_core::{FencingToken, NodeId};
#[cfg(feature = "tokio")]
pub use quorate_dist_state::{
    BoxError, Collection, Error, ErrorKind, Event, Events, Lock, Mirror, Runner, Shutdown, State,
    Transaction, Tx,
};

#[cfg(feature = "tokio")]
pub use quorate_lock::Job;
pub use quorate_raft::StateMachine;
#[cfg(feature = "tokio")]
pub use runtime::{Cluster, Failover, Node, NodeBuilder, StateMachineHandle, connect};
