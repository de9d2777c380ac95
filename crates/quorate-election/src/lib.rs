//! Leader election: elects at most one leader per term among nodes that may crash, stall or be
//! partitioned.
//!
//! A voter that misses its leader first asks all voters for a pre-vote, then for a vote. The votes
//! of a quorum make it the leader. A voter grants one vote per term, durably, and two quorums share
//! a voter, so a term has at most one leader. A leader without a quorum steps down.
//!
//! - [`Voter`] is the election on top of a log, which it borrows in each step.
//! - [`StandaloneElection`] is the election without a log.
//! - [`Bootstrap`] decides the first members of a cluster, once.
//! - [`RollbackCheck`] detects at the start of a node that its disk was restored from an old copy.
//! - [`TransferPolicy`] decides when a leader transfers leadership to a better voter.
//!
//! All are state machines without I/O: inputs and the time go in, outputs come out.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-core = { path = "../quorate/crates/quorate-core" }
//! quorate-election = { path = "../quorate/crates/quorate-election", features = ["tokio"] }
//! tempfile = "3"
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```
//! use quorate_core::NodeId;
//! # #[cfg(feature = "tokio")]
//! use quorate_election::{Election, Options};
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let votes = tempfile::tempdir()?; // in production, a directory that survives a reboot
//!     let me = NodeId::new("a")?;
//!     // A voter that is alone needs no address.
//!     let options = Options::new("shop", me.clone(), votes.path()).voters([(me, "")]);
//!     let election = Election::start(options).await?;
//!     let leader = election.changed(None).await; // waits for the first leader
//!     println!("{leader:?}");
//!     election.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! `examples/examples/elect_a_leader.rs` has three voters, and one of them replaces a leader that stops. Without the
//! feature `tokio` the crate consists of the state machines alone.
//!
//! # Use your own transport
//!
//! Carry out the outputs in their order. E1 and E3 depend on one rule: a message that follows an
//! [`Output::Persist`], in the same step or in a later one, may leave the node only when that
//! ballot is durable. Messages that may [overtake](Output::Send) the ballot are excepted.
//! [`quorate_core::PersistBarrier`] holds messages back accordingly.
//!
//! After a crash, a node must start with its last durable ballot. A node that lost its ballot must
//! not vote again under the same name.
//!
//! # Invariants
//!
//! - **E1** A term has at most one leader.
//! - **E3** A voter grants at most one candidate per term, also across crashes. A vote is durable
//!   before it is sent, and a candidate's vote for itself is durable before it is counted.
//! - **E4** The leader has every committed entry.
//! - **E5** Terms never decrease across restarts.
//! - **E6** A leader has the votes of a quorum of the configuration in its own log.
//! - **E7** Witnesses, learners and observers never lead. A voter of priority 0 leads only while no
//!   reachable electable voter has an equally new log.
//! - **E9** Leadership moves to the healthy voter of the highest priority, by at most one transfer.
//! - **E10** A node that returns from a partition does not depose a working leader.
//! - **E11** A leader without contact to a quorum steps down within an election timeout.
//! - **E12** Nodes that share a seed list decide at most one first configuration.
//! - **X10** A node with a disk restored from an old copy takes no part in elections or
//!   replication once a peer reports that it remembers more than the disk holds.
//!
//! # Not part of this crate
//!
//! Sockets, timers and files (`quorate-tokio`, `quorate-storage`), the log (`quorate-replication`)
//! and failure detection (`quorate-membership`).
//!
//! # Sources
//!
//! Ongaro and Ousterhout 2014, sections 5.2 and 5.4.1. Ongaro 2014, sections 3.10 (leadership
//! transfer), 4.2.3 (disruptive servers), 6.2 (a leader without a quorum) and 9.6 (pre-vote).
//! Lamport 2001 (single-decree Paxos, for the bootstrap).
//!
//! One deviation: pre-vote messages carry the sender's current term, not that of its campaign, so
//! that no receiver mistakes a proposed term for a reached one.

mod bootstrap;
mod campaign;
mod config;
mod deprecated;
mod election_timeout;
mod fingerprint;
mod io;
mod leader_state;
mod message;
mod peer_memory;
mod receive;
mod rollback_check;
#[cfg(feature = "tokio")]
mod running;
mod standalone;
mod transfer;
mod transfer_policy;
mod vote_rule;
mod voter;

pub use bootstrap::{
    Bootstrap, BootstrapConfig, BootstrapInput, BootstrapMessage, BootstrapOutput, BootstrapStatus,
    Candidate, Discovery,
};
pub use config::{Config, ConfigError};
#[doc(hidden)]
pub use deprecated::*;
pub use io::{Event, Input, Output, Role};
pub use message::Message;
pub use peer_memory::PeerMemory;
pub use rollback_check::{
    RollbackCheck, RollbackCheckInput, RollbackCheckMessage, RollbackCheckOutput,
};
#[cfg(feature = "tokio")]
pub use running::{Election, End, Leader, Options, StartError};
pub use standalone::{EmptyLog, StandaloneElection};
pub use transfer_policy::{LeaderHealth, TransferPolicy};
pub use voter::Voter;
