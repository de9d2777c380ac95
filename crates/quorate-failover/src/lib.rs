//! Lease-based failover: one of several nodes acts as the primary, and another takes over within seconds if it fails.
//!
//! The primary is whichever node holds a particular lock, so the lock's mutual exclusion is what prevents split brain.
//! Each node runs an [`Agent`], which renews the lock while its application is the primary and otherwise waits for its
//! turn. Next to the lock, the agents share a [`Record`] with the home node for failback, any pending order to move the
//! role, and the recent history.
//!
//! An embedded node offers all this as `Node::failover`. Depend on this crate directly to run failover over another
//! [`LockService`](quorate_core::LockService), such as `quorate-client`, `quorate-postgres` or `quorate-etcd`.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-failover = { git = "REPOSITORY", features = ["tokio"] }
//! quorate-lock = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```
//! use quorate_failover::NodeId;
//! # #[cfg(feature = "tokio")]
//! use quorate_failover::{Failover, FailoverOptions, FailoverRole};
//! use quorate_lock::MemoryLocks;
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let options = FailoverOptions { role: FailoverRole::Primary, ..Default::default() };
//!     let failover = Failover::start(MemoryLocks::new(), NodeId::new("a")?, options)?;
//!     let primary = failover.primary().await?; // returns when it is this node's turn
//!     println!("the primary of epoch {} until {:?}", primary.token(), primary.until());
//!     primary.release().await?; // lets the next primary take over
//!     Ok(())
//! }
//! ```
//!
//! [`primary.rs`](REPOSITORY/blob/HEAD/examples/examples/primary.rs) does the same with the locks of a quorate cluster.
//! Without the `tokio` feature, the
//! crate provides only the sans-I/O state machine, which you drive yourself:
//!
//! ```
//! use quorate_core::{Instant, Machine, NodeId, Outbox};
//! use quorate_failover::{Agent, AgentConfig, FailoverPolicy, FailoverRole, Output};
//!
//! let config = AgentConfig {
//!     node: NodeId::new("a")?,
//!     life: "1".to_owned(),
//!     role: FailoverRole::Primary,
//!     priority: 100,
//!     policy: FailoverPolicy::default(),
//! };
//! let mut agent = Agent::new(config, Instant::ZERO);
//! let mut out = Outbox::new();
//! agent.wake(Instant::ZERO, &mut out);
//! assert!(matches!(out.as_slice(), [Output::Look { .. }])); // a driver queries the lock service
//! # Ok::<(), quorate_core::InvalidNodeId>(())
//! ```
//!
//! # Invariants
//!
//! An *epoch* is one primary's time in the role, and is numbered by its fencing token.
//!
//! - **P1** Two applications never act as primary at the same time, as long as their clock rates differ by less than
//!   20%. A suspended process is exempt until its timers run.
//! - **P2** Each epoch has one primary, and epochs increase.
//! - **P3** A standby never becomes primary.
//! - **P4** While failover is manual or paused, the role moves only on an explicit order.
//! - **P5** Once faults have stopped, some application acts as primary, and the role does not keep moving forever.
//! - **P6** The role does not move if the lock service is unresponsive for less than
//!   [`tolerated_silence`](FailoverPolicy::tolerated_silence).
//!
//! # Out of scope
//!
//! Lock guards are in `quorate-lock`, and the checks that decide whether a node is healthy are in `quorate-health`.
//!
//! # Sources
//!
//! - Gray and Cheriton 1989: leases.
//! - Burrows 2006: electing a primary with a lock, in Chubby.

mod agent;
mod config;
mod fitness;
pub mod internal;
mod io;
mod record;
#[cfg(feature = "tokio")]
mod running;
mod status;
mod view;

pub use agent::Agent;
pub use config::{AgentConfig, FailoverMode, FailoverPolicy, FailoverRole, HANDOVER, PolicyError};
pub use io::{Input, Lock, Output, Reply};
pub use quorate_core::NodeId;
pub use record::{Candidate, Change, ChangeKind, HandoverOrder, PrimaryFailure, Record};
#[cfg(feature = "tokio")]
pub use running::{Failover, FailoverOptions, MoveError};
pub use status::{FailoverState, FailoverStatus};
pub use view::{Holder, View};
