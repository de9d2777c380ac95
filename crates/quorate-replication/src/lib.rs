//! Raft log replication as a sans-I/O state machine, with compaction, snapshots, joint consensus, and read-index and
//! lease reads.
//!
//! The leader appends commands, and writes them to its own disk while it pipelines them to its followers. An entry is
//! committed once a quorum has it on disk, and every node applies the committed entries in log order.
//!
//! This crate doesn't elect the leader. It accepts a [`LeadershipProof`](quorate_core::LeadershipProof), the right to
//! lead one term, which lapses when the node's [`CurrentTerm`](quorate_core::CurrentTerm) moves past that term. For
//! complete Raft, use `quorate-raft` or `quorate`. Depend on this crate directly to drive the log ([`Replicator`])
//! yourself, or when something outside the cluster, such as an operator or a lock service, names the leader. For the
//! latter, `Replicated::start` (feature `tokio`) runs the log with its own sockets and journal.
//!
//! # Example
//!
//! Three processes replicate a sum, with `a` as their master. Start them with the arguments `a`, `b` and `c`.
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! bytes = "1"
//! quorate-replication = { git = "REPOSITORY", features = ["tokio"] }
//! quorate-tokio = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```no_run
//! use quorate_replication::{Applied, FixedMaster, NodeId, RawStateMachine, RestoreError};
//! # #[cfg(feature = "tokio")]
//! use quorate_replication::{Options, Replicated};
//!
//! struct Sum(u64);
//!
//! impl RawStateMachine for Sum {
//!     fn apply(&mut self, _: Applied, command: &[u8]) -> bytes::Bytes {
//!         self.0 += command.iter().map(|byte| u64::from(*byte)).sum::<u64>();
//!         self.0.to_string().into()
//!     }
//!     fn snapshot(&self) -> bytes::Bytes { self.0.to_le_bytes().to_vec().into() }
//!     fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
//!         self.0 = u64::from_le_bytes(snapshot.try_into().map_err(|_| RestoreError("not 8 bytes".into()))?);
//!         Ok(())
//!     }
//!     fn digest(&self) -> u64 { self.0 }
//! }
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let [a, b, c] = [NodeId::new("a")?, NodeId::new("b")?, NodeId::new("c")?];
//!     let members = [(a.clone(), "127.0.0.1:7171"), (b, "127.0.0.1:7172"), (c, "127.0.0.1:7173")];
//!     let me = NodeId::new(&std::env::args().nth(1).unwrap_or_default())?;
//!     let address = members.iter().find(|(id, _)| *id == me).ok_or("name a, b or c")?.1;
//!     let options = Options::new("sum", me.clone(), format!("data-{me}")).bind(address.parse()?).bootstrap(members);
//!     let node = Replicated::start(options, Sum(0), FixedMaster::new(a.clone())).await?;
//!     node.wait_for_leader(&a).await;
//!     if me == a {
//!         println!("{:?}", node.propose(vec![4], std::time::Duration::from_secs(5)).await?);
//!     }
//!     quorate_tokio::StopSignals::new()?.next().await; // SIGTERM or Ctrl-C
//!     node.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! [`replicate_under_a_named_master.rs`](REPOSITORY/blob/HEAD/examples/examples/replicate_under_a_named_master.rs) also
//! moves the role of the master.
//!
//! # Invariants
//!
//! - **R1** Two logs that hold an entry with the same index and term are identical up to that entry.
//! - **R2** A leader's log holds every entry that was committed before its term.
//! - **R3** Two nodes never commit different entries at the same index.
//! - **R4** An acknowledged write survives crashes, partitions and the loss of unsynced data.
//! - **R5** The commit index never decreases, and committed entries are never truncated. After a restart, the commit
//!   index is at least the last one on disk.
//! - **R6** Every node commits each entry once and in order. An installed snapshot stands in for all entries up to its
//!   last one.
//! - **R10** A replica's reported position is never ahead of its actual one. Soon after the last write, the two are
//!   equal.
//! - **R11** Before a node truncates commands, it saves them to its disk as rolled-back writes. A write that was
//!   reported to be on this disk can therefore be found there.
//! - **X8** A write that is reported as [`Strong`](ConsistencyLevel::Strong) is on the disk of every data voter and
//!   replica of the configuration at its index, except for members that a committed change has since removed.
//! - **X9** The reported outcome of a write is true for its index and term. A write is reported as committed or
//!   overwritten only once that is final.
//! - **X12** Where a witness votes, committed entries are on the disks of a majority of the in-sync data voters. A
//!   committed entry names the data voters that are left out.
//! - **X13** A witness is sent neither commands nor state. Data nodes and witnesses refuse messages meant for the other
//!   kind.
//! - **X14** A learner becomes a voter only when it holds nearly all committed entries, including some from the
//!   leader's term. Otherwise, commits would have to wait for it.
//! - **X20** If a replica's state differs from the state that a quorum computed from the same log, the replica detects
//!   this from the log and reports it. A result from before its start only leads to a new comparison.
//! - **X21** After a resumed transfer, even one resumed from another leader, a snapshot is byte-for-byte identical to
//!   the snapshot of a single leader.
//! - **S8** A configuration takes effect when it is appended. Voters change through a joint configuration, one change
//!   at a time, and only after the leader has committed an entry of its term. Any leader leaves a joint configuration.
//!   A leader that has no vote in the new configuration steps down when that configuration is committed.
//! - **E2** At most one leader may serve lease reads at any moment, and none after a later leader has committed an
//!   entry, as long as clock drift stays within the bound. A lease begins when the leader appends a *marker*, an empty
//!   entry of its term, and is valid once the marker is committed. A new leader commits nothing until the same duration
//!   has passed since it received the last marker. In format 2, the last entry of any kind counts.
//!
//! When a source outside the cluster names the master ([`Mastership`]), the following hold for any sequence of names:
//!
//! - **X16** A voter promises a term to one node, and the promise is durable before it is sent.
//! - **X17** A promise counts only for a node whose log is at least as long as the voter's. A master therefore holds
//!   every committed entry.
//! - **X18** A master has the promises of a quorum of the configuration in its own log.
//! - **X19** When all nodes are given the same voter as master, that voter soon leads. Until then, the previous leader
//!   keeps serving.
//!
//! # Out of scope
//!
//! Elections are in `quorate-election`, files in `quorate-storage` and sockets in `quorate-tokio`. You supply the state
//! machine. The log has no heartbeats of its own, so an idle leader sends nothing.
//!
//! # Sources
//!
//! - Ongaro and Ousterhout 2014, sections 5.3, 5.4 and 7: the log, commitment and compaction.
//! - Ongaro 2014, sections 3.10 (leadership transfer), 4.3 (joint consensus), 6.4 (read index) and 10.2 (writing to the
//!   leader's disk in parallel).
//! - Kafka's leader epochs (KIP-101, KIP-279): the table of terms that finds where two logs diverge in one round trip.
//! - `LeaseGuard` (arXiv 2512.15659): lease reads.

mod config;
mod consensus;
pub mod internal;
mod io;
mod log;
mod message;
mod named_master;
mod replicated;
mod replicator;
#[cfg(feature = "tokio")]
mod running;
mod snapshot_checksum;

pub use config::{Config, ConfigError};
pub use consensus::leadership::{Leadership, LeadershipTask};
pub use consensus::{Consensus, ConsensusEffect, ConsensusTurn, Permission, Unrestricted};
pub use io::{Distrust, Input, Output, ProposalId, ProposeRefused, ReadId};
pub use log::Log;
pub use message::{EpochTable, Message, SnapshotHead};
pub use named_master::{Mastership, MastershipInput, MastershipMessage, MastershipOutput, Stance};
pub use quorate_core::{
    Applied, Change, ConsistencyLevel, DiskId, FixedMaster, Lag, MasterNomination, MasterSource,
    Member, MemberKind, NamedMaster, NodeId, PeerState, Position, RawStateMachine, Replica,
    RestoreError, WriteState, WriteStatus,
};
pub use replicated::io::{ReplicatedInput, ReplicatedMessage, ReplicatedOutput};
pub use replicated::{Replicated, ReplicatedSetup};
pub use replicator::Replicator;
pub use replicator::consistency_level::Holder;
pub use replicator::peer::Progress;
#[cfg(feature = "tokio")]
pub use running::{End, Options, ProposeError, ReadError, ReplicationStartError, Running, Written};
