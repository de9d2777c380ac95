//! Raft leader election with pre-vote, check-quorum, priorities and leadership transfer.
//!
//! The protocol elects at most one leader per term among nodes that may crash, stall or be partitioned. A voter that
//! stops hearing from its leader first runs a pre-vote and then a real election, and becomes leader with the votes of a
//! quorum. Each voter durably grants one vote per term, and any two quorums overlap, so two nodes can't win the same
//! term. A leader that loses contact with its quorum steps down.
//!
//! Depend on this crate instead of `quorate` if you only need a leader among a fixed set of voters, without replicated
//! data. With the `tokio` feature, `Election::start` runs the election with its own sockets and data directory.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-election = { git = "REPOSITORY", features = ["tokio"] }
//! tempfile = "3"
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```
//! use quorate_election::NodeId;
//! # #[cfg(feature = "tokio")]
//! use quorate_election::{Election, Options};
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let votes = tempfile::tempdir()?; // in production, a directory that survives a reboot
//!     let me = NodeId::new("a")?;
//!     // A single voter needs no address.
//!     let options = Options::new("shop", me.clone(), votes.path()).voters([(me, "")]);
//!     let election = Election::start(options).await?;
//!     let leader = election.changed(None).await; // waits for the first leader
//!     println!("{leader:?}");
//!     election.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! [`elect_a_leader.rs`](REPOSITORY/blob/HEAD/examples/examples/elect_a_leader.rs) runs three voters and shows a new
//! leader taking over.
//!
//! # Using your own transport
//!
//! Without the `tokio` feature, the crate consists of sans-I/O state machines, which take inputs and the current time
//! and return outputs:
//!
//! - [`Voter`] runs the election on top of a log, which it borrows for each step.
//! - [`StandaloneElection`] runs it without a log.
//! - [`Bootstrap`] agrees, once, on the initial members of a cluster.
//! - [`RollbackCheck`] detects at startup that a node's disk was restored from an old copy.
//! - [`TransferPolicy`] decides when a leader should hand over to a better voter.
//!
//! Your driver must carry out the outputs in order, and E1 and E3 below depend on one more rule: a message that follows
//! an [`Output::Persist`], in the same step or a later one, may leave the node only once that ballot is durable. The
//! only exceptions are messages that are allowed to [overtake](Output::Send) the ballot.
//! [`quorate_core::PersistBarrier`] implements this rule for you.
//!
//! After a crash, a node must restart with its last durable ballot. A node that has lost its ballot must never vote
//! again under the same name.
//!
//! # Invariants
//!
//! - **E1** A term has at most one leader.
//! - **E3** A voter votes for at most one candidate per term, even across crashes. A vote is durable before it is sent,
//!   and a candidate's vote for itself is durable before it is counted.
//! - **E4** The leader has every committed entry.
//! - **E5** Terms never decrease across restarts.
//! - **E6** A leader has the votes of a quorum of the configuration in its own log.
//! - **E7** Witnesses, learners and observers never lead. A voter with priority 0 leads only while no reachable,
//!   electable voter has an equally up-to-date log.
//! - **E9** Leadership moves to the healthy voter with the highest priority, in at most one transfer.
//! - **E10** A node that returns from a partition does not depose a working leader.
//! - **E11** A leader that has no contact with a quorum steps down within an election timeout, not counting its own
//!   [stalls](Voter::skipping_stalls).
//! - **E12** Nodes that share a seed list decide on at most one initial configuration.
//! - **X10** A node whose disk was restored from an old copy takes no part in elections or replication once a peer
//!   reports that it remembers more than the disk holds.
//!
//! # Out of scope
//!
//! Log replication is in `quorate-replication`, and failure detection is in `quorate-membership`. Sockets, timers and
//! files come from `quorate-tokio` and `quorate-storage`.
//!
//! # Sources
//!
//! - Ongaro and Ousterhout 2014, sections 5.2 and 5.4.1.
//! - Ongaro 2014, sections 3.10 (leadership transfer), 4.2.3 (disruptive servers), 6.2 (a leader without a quorum) and
//!   9.6 (pre-vote).
//! - Lamport 2001: single-decree Paxos, used for the bootstrap.
//!
//! This crate deviates in one point: a pre-vote message carries the sender's current term rather than the term that it
//! would campaign in, so a receiver can't mistake a proposed term for one that was reached.

mod bootstrap;
mod campaign;
mod check_quorum;
mod config;
mod election_timeout;
mod fingerprint;
mod heartbeats;
mod leadership_transfer;
mod message;
mod message_dispatch;
mod peer_memory;
mod pre_vote;
mod rollback_check;
#[cfg(feature = "tokio")]
mod running;
mod standalone;
mod transfer_policy;
mod vote_requests;
mod vote_rule;
mod voter;
mod voter_io;

pub use bootstrap::{
    Bootstrap, BootstrapConfig, BootstrapInput, BootstrapMessage, BootstrapOutput, BootstrapStatus,
    Candidate, Discovery,
};
pub use config::{Config, ConfigError};
pub use message::Message;
pub use peer_memory::PeerMemory;
pub use quorate_core::{NodeId, Term};
pub use rollback_check::{
    RollbackCheck, RollbackCheckInput, RollbackCheckMessage, RollbackCheckOutput,
};
#[cfg(feature = "tokio")]
pub use running::{Election, ElectionStartError, End, Leader, Options};
pub use standalone::{EmptyLog, StandaloneElection};
pub use transfer_policy::{LeaderHealth, TransferPolicy};
pub use voter::Voter;
pub use voter_io::{Event, Input, Output, Role};
