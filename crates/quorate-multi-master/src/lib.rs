//! Multi-master replication with CRDTs: registers, counters and sets that stay writable during a network partition.
//!
//! Every master accepts writes at any time. The masters exchange and merge their writes in the background, and converge
//! on the same data once they can reach each other:
//!
//! - A register keeps the latest write (last writer wins). Writes are ordered by a hybrid logical clock, which follows
//!   wall-clock time but is always later than anything the writer has seen. An incorrect clock therefore decides the
//!   value only until the next write.
//! - A counter keeps the sum of all additions.
//! - A set keeps the latest insertion or removal of each element.
//!
//! The price is eventual consistency: two masters can both accept a write that only one of them should. When exactly
//! one must win, use a lock or the replicated log instead.
//!
//! An embedded node offers this data as `Node::merged`. Depend on this crate directly if you want CRDTs without a Raft
//! cluster. With the `tokio` feature, `MultiMaster::start` runs a master with its own sockets and journal. Without it,
//! [`MultiMaster`] is a sans-I/O state machine that you drive yourself.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-multi-master = { git = "REPOSITORY", features = ["tokio"] }
//! tempfile = "3"
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```
//! use quorate_multi_master::NodeId;
//! # #[cfg(feature = "tokio")]
//! use quorate_multi_master::{MultiMaster, Options};
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let journal = tempfile::tempdir()?; // in production, a directory that survives a reboot
//!     let me = NodeId::new("a")?;
//!     // A single master needs no address.
//!     let options = Options::new("shop", me.clone(), journal.path()).masters([(me, "")]);
//!     let merged = MultiMaster::start(options).await?;
//!     merged.add("visits", 2).await?;
//!     assert_eq!(merged.count("visits"), 2);
//!     merged.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! [`two_regions.rs`](REPOSITORY/blob/HEAD/crates/quorate-multi-master/examples/two_regions.rs) runs five masters in
//! two regions and partitions them.
//!
//! # How it works
//!
//! Each start of a process is a new [`Actor`], which numbers its writes. A master sends its peers a [`VersionVector`]
//! with the highest number per actor that it has on disk. A peer that is missing writes requests them in parts, and
//! counts them as received only after the last part. Messages between two masters arrive in order and without gaps;
//! otherwise, the exchange resumes after the last part that arrived.
//!
//! A master can therefore hold writes that it hasn't counted. If no other master offers them any more, it renumbers
//! them as its own so that they still spread. It does the same with the readable writes of a damaged journal.
//!
//! A deletion leaves a tombstone, which a master discards once every master it has ever known has the deletion on disk.
//! A disk restored from an old copy lacks such deletions. Its master detects this and takes a peer's complete data, but
//! keeps any writes that the peer has never seen, because they may have been acknowledged to a client. Masters that
//! have run independently are each an old copy to the other, and both do that.
//!
//! Such a write is *rescued*: it gets a new ID and a rank above all discarded tombstones, so that the masters agree on it
//! whether or not they still have one. If it then meets a write that was really later, that one is rescued above it.
//!
//! A removed master refuses new writes and counts for no level, but exchanges data for as long as it runs.
//!
//! # Invariants
//!
//! - **G1** The order and repetition of merges do not change the result.
//! - **G2** A master has every write that it claims to have, or a later one under the same key.
//! - **G3** All masters converge soon after the last fault.
//! - **G4** An acknowledged write is lost only if all disks that had it are lost, or a later write replaces it.
//! - **G5** A write replaces everything that its master had seen, even if clocks are wrong.
//! - **G6** A deleted value does not reappear after its tombstone was discarded, even if an old copy of a disk returns.
//!   The exception is an old copy that first meets an independent master, which never saw the value or its deletion:
//!   the value may be rescued there, and is then a new write to the masters that deleted it.
//! - **G7** If two writers had not seen each other's value, the value that was lost is reported.
//! - **G8** A refused write changes nothing. A write that was not acknowledged in time has an unknown outcome, and is
//!   reported as such.
//! - **G9** A clock that was wrong decides nothing between the writes of masters that have seen its timestamps.
//!
//! # Out of scope
//!
//! All data must fit in memory. A removed master counts as known forever, so the tombstones of deletions that it never
//! received are never discarded.
//!
//! # Sources
//!
//! - Shapiro et al. 2011, "A comprehensive study of convergent and commutative replicated data types".
//! - Kulkarni et al. 2014, "Logical physical clocks".
//! - Preguiça et al. 2010, "Dotted version vectors".

mod crdt_store;
mod early_writes;
mod hybrid_clock;
#[cfg(feature = "tokio")]
pub mod internal;
mod io;
mod limits;
mod lww_cell;
mod master;
mod message;
mod ordered_delivery;
mod peer;
mod pending_writes;
mod reconcile;
#[cfg(feature = "tokio")]
mod running;
mod version_vector;

pub use crdt_store::{Change, Forgotten, Received, Store};
pub use io::{ConsistencyLevel, Input, MasterStatus, Output, RequestId, Write, WriteError};
pub use limits::{DATA_BYTES_MAX, NAME_BYTES_MAX, VALUE_BYTES_MAX};
pub use lww_cell::{Cell, Conflict, Key, Value};
pub use master::MultiMaster;
pub use message::{Body, Message, Ticket};
pub use quorate_core::NodeId;
#[cfg(feature = "tokio")]
pub use running::{End, Link, Merged, MultiMasterStartError, Options};
pub use version_vector::{Actor, VersionVector, WriteId};
