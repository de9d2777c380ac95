//! Failover: one node of several is the primary, and another one replaces it within seconds.
//!
//! The primary is the holder of one lock, so two primaries are as impossible as two holders of a lock.
//! Each node runs an [`Agent`]. It extends the lock while its program acts, or waits for its turn. The
//! agents share a [`Record`] beside the lock, with the home of the role, an order and the last changes.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-core = { path = "../quorate/crates/quorate-core" }
//! quorate-failover = { path = "../quorate/crates/quorate-failover", features = ["tokio"] }
//! quorate-lock = { path = "../quorate/crates/quorate-lock" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```
//! use quorate_core::NodeId;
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
//!     primary.release().await?; // the next primary can begin
//!     Ok(())
//! }
//! ```
//!
//! `examples/examples/primary.rs` does the same with the locks of a quorate cluster. Without the feature `tokio`, the crate
//! is only the state machine:
//!
//! ```
//! use quorate_core::{Instant, Machine, NodeId, Outbox};
//! use quorate_failover::{Agent, AgentConfig, FailoverPolicy, FailoverRole, Output};
//!
//! let (node, life) = (NodeId::new("a")?, "1".to_owned());
//! let (role, policy) = (FailoverRole::Primary, FailoverPolicy::default());
//! let mut agent = Agent::new(AgentConfig { node, life, role, priority: 100, policy }, Instant::ZERO);
//! let mut out = Outbox::new();
//! agent.wake(Instant::ZERO, &mut out);
//! assert!(matches!(out.as_slice(), [Output::Look { .. }])); // a driver asks the lock service
//! # Ok::<(), quorate_core::InvalidNodeId>(())
//! ```
//!
//! # Invariants
//!
//! - **P1** At no moment do two programs act as primary while clocks differ by less than 20 %. A stopped
//!   process is excepted until its timers run.
//! - **P2** Each epoch has one primary, and epochs rise.
//! - **P3** A standby never becomes primary.
//! - **P4** While failover is manual or paused, the role moves only by order.
//! - **P5** When faults have ended, a program acts, and the role does not move without end.
//! - **P6** If the lock service is silent for less than
//!   [`tolerated_silence`](FailoverPolicy::tolerated_silence), the role stays.
//!
//! # Not here
//!
//! Locks (`quorate-lock`), and the checks that decide whether a node is healthy (`quorate-health`).
//!
//! # Sources
//!
//! Gray and Cheriton 1989 (leases); Burrows 2006 (a primary chosen by a lock, in Chubby).

mod agent;
mod config;
mod io;
mod record;
#[cfg(feature = "tokio")]
mod running;
mod status;
mod view;

pub use agent::{Agent, HANDOVER};
pub use config::{AgentConfig, FailoverMode, FailoverPolicy, FailoverRole, PolicyError};
pub use io::{Input, Lock, Output, Reply};
pub use record::{Candidate, Change, ChangeKind, Order, Record};
#[cfg(feature = "tokio")]
pub use running::{Failover, FailoverOptions, MoveError};
pub use status::{FailoverState, FailoverStatus};
pub use view::{Holder, View};
