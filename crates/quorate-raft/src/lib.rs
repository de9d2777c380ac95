//! Replicates your own state machine with Raft.
//!
//! Implement one trait, [`StateMachine`], and `Raft::start` (feature `tokio`) provides the rest: leader election, log
//! replication, networking and a write-ahead log.
//!
//! Depend on this crate instead of `quorate` if you want Raft alone, and are prepared to manage the members and send
//! commands to the leader yourself. A full `quorate` node runs the same trait next to its key-value store. There, any
//! node accepts commands, retries are deduplicated, and members are discovered and replaced automatically.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-raft = { git = "REPOSITORY", features = ["tokio"] }
//! serde = { version = "1", features = ["derive"] }
//! tempfile = "3"
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```
//! use quorate_raft::{Applied, StateMachine};
//! # #[cfg(feature = "tokio")]
//! use quorate_raft::{NodeId, Options, Raft};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Clone, Serialize, Deserialize)]
//! struct Stock { left: u32 }
//!
//! impl StateMachine for Stock {
//!     type Command = u32;
//!     type Reply = Option<u32>; // what is left; `None` if there was not enough
//!     fn apply(&mut self, _: Applied, amount: u32) -> Option<u32> {
//!         self.left = self.left.checked_sub(amount)?;
//!         Some(self.left)
//!     }
//! }
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let journal = tempfile::tempdir()?; // in production, a directory that survives a reboot
//!     let me = NodeId::new("a")?;
//!     // A single node needs no address.
//!     let options = Options::new("shop", me.clone(), journal.path()).bootstrap([(me, "")]);
//!     let stock = Raft::start(options, Stock { left: 100 }).await?;
//!     stock.wait_for_leader().await;
//!     assert_eq!(stock.apply(3).await?, Some(97));
//!     assert_eq!(stock.read(|stock| stock.left).await?, 97);
//!     stock.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! [`raft.rs`](REPOSITORY/blob/HEAD/examples/examples/raft.rs) runs three nodes and shows a new leader taking over.
//!
//! # How it works
//!
//! The algorithm itself is in two other crates, `quorate-election` and `quorate-replication`, and their invariants
//! apply here. [`Elected`] adapts the election's voter to the log's [`Leadership`](quorate_replication::Leadership)
//! trait, and [`Consensus`](quorate_replication::Consensus) connects the two. A full node and the simulator use the
//! same combination.

mod deep_stack;
mod dropped_fields;
mod election_adapter;
mod encoded_state_machine;
pub mod internal;
#[cfg(feature = "tokio")]
mod running;
mod state_machine;
mod supervision;
mod unordered_hash;
mod watched_decoding;
mod watched_encoding;

pub use election_adapter::Elected;
pub use encoded_state_machine::EncodedStateMachine;
pub use quorate_core::{Applied, Change, DiskId, Member, MemberKind, NodeId};
pub use quorate_election::Config as ElectionConfig;
#[cfg(feature = "tokio")]
pub use running::{ApplyError, Options, Raft};
pub use state_machine::{StateMachine, decode, encode};

/// The errors of a running node, and the reason why it stopped.
#[cfg(feature = "tokio")]
pub use quorate_replication::{End, ProposeError, ReadError, ReplicationStartError};
