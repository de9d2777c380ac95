//! Registers, counters and sets that several masters write at once, as a sans-I/O machine.
//!
//! Every master takes writes at any time, also while it is cut off from the others. The masters
//! exchange their writes and merge them. Once they are connected again, all have the same data:
//!
//! - A register keeps the latest write. A hybrid clock orders the writes: wall-clock time, but later
//!   than everything that the writer had seen. A clock that was wrong decides only until the next write.
//! - A counter keeps the sum of all additions.
//! - A set keeps the latest insertion or removal of each element.
//!
//! Two masters can both take a write that only one of them should. For "exactly one", use a lock or
//! the replicated log instead.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-core = { path = "../quorate/crates/quorate-core" }
//! quorate-multi-master = { path = "../quorate/crates/quorate-multi-master", features = ["tokio"] }
//! tempfile = "3"
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```
//! use quorate_core::NodeId;
//! # #[cfg(feature = "tokio")]
//! use quorate_multi_master::{MultiMaster, Options};
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let journal = tempfile::tempdir()?; // in production, a directory that survives a reboot
//!     let me = NodeId::new("a")?;
//!     // A master that is alone needs no address.
//!     let options = Options::new("shop", me.clone(), journal.path()).masters([(me, "")]);
//!     let merged = MultiMaster::start(options).await?;
//!     merged.add("visits", 2).await?;
//!     assert_eq!(merged.count("visits"), 2);
//!     merged.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! `crates/quorate-multi-master/examples/two_regions.rs` has five masters in two regions that are cut apart. Without the
//! feature `tokio` the crate consists of the state machine alone.
//!
//! # Invariants
//!
//! - **G1** The order and repetition of merges do not change the result.
//! - **G2** A master has each write that it claims to have, or a later one under the same key.
//! - **G3** All masters are equal soon after the last fault.
//! - **G4** A confirmed write is lost only with all disks that had it, or replaced by a later write.
//! - **G5** A write replaces everything that its master had seen, also if clocks are wrong.
//! - **G6** A deleted value does not return after its deletion was forgotten, also if an old copy of
//!   a disk returns.
//! - **G7** If two writers had not seen each other's value, the value that was lost is reported.
//! - **G8** A refused write changes nothing. A write that was not confirmed in time has an unknown
//!   outcome and is reported as such.
//! - **G9** A clock that was wrong decides nothing between writes of masters that have seen its stamps.
//!
//! # How it works
//!
//! Each start of a process is an [`Actor`], which numbers its writes. A master tells its peers the
//! highest number per actor that it has on its disk. A peer that lacks something requests it, in
//! parts, and counts the writes only after the last part. Messages between two masters arrive in
//! order and without gaps, or the exchange continues after the last part.
//!
//! A master may thus have writes that it does not count. If no other master offers them any longer, it
//! numbers them as its own, so that they spread. The same happens with the readable writes of a damaged
//! journal.
//!
//! A deletion leaves a mark, which a master forgets when every master that it ever knew has the
//! deletion on its disk. A disk that was restored from an old copy lacks such deletions. Its master
//! notices that and takes the complete data of a peer. It keeps the writes that the peer has never
//! seen, because a client may have a confirmation for them.
//!
//! # Not here
//!
//! All data is in memory. A removed master counts as known for ever, so deletions that it lacks are
//! never forgotten.
//!
//! # Sources
//!
//! Shapiro et al. 2011, "A comprehensive study of convergent and commutative replicated data types";
//! Kulkarni et al. 2014, "Logical physical clocks"; Preguiça et al. 2010, "Dotted version vectors".

/// Compiles the example of the documentation.
#[cfg(all(doctest, feature = "tokio"))]
#[doc = include_str!("../../../docs/guides/multi-master.md")]
struct Documentation;

mod cell;
mod io;
mod lane;
mod master;
mod message;
mod peer;
mod pending;
#[cfg(feature = "tokio")]
mod running;
mod store;
mod time;
mod version_vector;

pub use cell::{Cell, Conflict, Key, Value};
pub use io::{ConsistencyLevel, Input, MasterStatus, Output, RequestId, Write, WriteError};
pub use master::{MultiMaster, NAME_BYTES_MAX, VALUE_BYTES_MAX};
pub use message::{Body, Message, Ticket};
#[cfg(feature = "tokio")]
pub use running::{End, Link, Merged, Options, StartError};
pub use store::{Change, Forgotten, Received, Store};
pub use version_vector::{Actor, VersionVector, WriteId};
