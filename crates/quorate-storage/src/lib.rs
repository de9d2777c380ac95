//! The durable storage of a node: a write-ahead journal with group commit, and snapshot files.
//!
//! A [`Journal`] stores ballots and log entries in one order and makes a whole batch durable with
//! one fdatasync. Segments are filled with zeros ahead of their use and recycled, so that a sync
//! writes data and no metadata. A record's checksum covers its position in the journal, and each
//! record says which records before it were durable. A start can therefore tell a torn write,
//! which was never confirmed, from damage to a confirmed record.
//!
//! The journal works on any [`Disk`](quorate_core::Disk): [`FileDisk`] is a directory of the file
//! system, [`SimDisk`] injects faults, [`CellDisk`] keeps all files in one remote value that
//! supports compare-and-swap.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-core = { path = "../quorate/crates/quorate-core" }
//! quorate-storage = { path = "../quorate/crates/quorate-storage" }
//! ```
//!
//! ```
//! use quorate_core::{Ballot, Record, Rng, Term};
//! use quorate_storage::{CrashMode, Journal, Options, SimDisk};
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let disk = SimDisk::new();
//!     let small = || Options::default().segment_bytes(4096);
//!     let (mut journal, _) = Journal::open(disk.attach(), small())?;
//!     journal.write(&Record::Ballot(Ballot { term: Term(7), vote: None }))?;
//!     journal.sync()?;
//!     disk.crash(&mut Rng::seeded(1), CrashMode::LoseAll);
//!     let (_, recovered) = Journal::open(disk.attach(), small())?;
//!     assert_eq!(recovered.ballot.term, Term(7));
//!     Ok(())
//! }
//! ```
//!
//! # Invariants
//!
//! - **J1** A record that was synced survives every crash.
//! - **J2** A start recovers the state after some prefix of the written records.
//! - **J3** A torn tail is cut off and reported. If a record before it is damaged, the start is
//!   refused and nothing is changed.
//! - **J4** Old records in a recycled segment are never read again.
//! - **J5** After a failed write or sync the journal accepts nothing more.
//! - **J6** The state that a start returns is durable, even if part of it was only in the page
//!   cache.
//! - **J7** A full disk loses no accepted record and does not prevent a start.
//! - **J8** [`Journal::replace`] is atomic. [`Journal::examine`] changes nothing.
//! - **J9** Rolled-back entries are durable before the record that removes them from the log.
//! - **J10** A damaged journal is put aside as a whole and never deleted by this crate. After a
//!   crash at any moment the next start finds the old journal, or an empty one that knows its
//!   cluster.
//! - **J11** Large snapshots and files for segments are written in pieces, and a record waits for
//!   one piece at most. A snapshot is complete before the log has grown by its size. Its entries
//!   stay until its mark is durable.
//! - **J12** The next owner of a cell finds everything that a [`CellDisk`] has synced, even if
//!   answers were lost. From then on every sync of the previous owner fails.
//! - **J13** A cell that does not hold the complete state of a disk is refused and not changed.
//! - **J14** A record of format 3 is always in a segment with format 3 in its head. An older
//!   release then refuses the journal as an unknown format. Otherwise it would take the record for
//!   damage and put the journal aside.
//! - **J15** A disk on which a backup is being restored is refused until it has the whole state.
//!
//! One limit remains: damage in the very last batch looks like a torn write, because no later
//! record proves that the batch was durable. [`Journal::mark_durable`] writes that proof.
//!
//! # Not here
//!
//! The thread that calls fdatasync (`quorate-tokio`), the meaning of the records
//! (`quorate-election`, `quorate-replication`), their encoding (`quorate-wire`).
//!
//! # Sources
//!
//! Rebello et al. 2020, "Can applications recover from fsync failures?" (why a failed sync ends the
//! journal and a start rewrites the tail); Alagappan et al. 2018, "Protocol-aware recovery for
//! consensus-based storage" (crash and corruption told apart); Pillai et al. 2014, "All file
//! systems are not created equal" (which writes and names a crash may lose).

mod aside;
mod background;
mod background_snapshot;
mod cell_disk;
mod checkpoint;
mod codec;
mod compress;
mod data_dir_view;
mod deprecated;
mod error;
mod examine;
mod file_disk;
mod format;
mod frame;
mod free_space;
mod journal;
mod names;
mod options;
mod path_error;
mod recover;
mod rejected;
mod remains;
mod replace;
mod restore;
mod segment;
mod sim_disk;
mod snapshot;
mod terms;

pub use aside::PutAside;
pub use cell_disk::{Cell, CellDisk, CellError};
pub use data_dir_view::DataDirView;
#[doc(hidden)]
pub use deprecated::*;
pub use error::{Damage, OpenError, WriteError};
pub use examine::Examined;
pub use file_disk::{DataDirError, FileDisk};
pub use free_space::is_almost_full;
pub use journal::Journal;
pub use options::Options;
pub use recover::{Opened, Torn};
pub use remains::Remains;
pub use sim_disk::{BitPlace, CrashMode, DiskCounters, DiskImage, Fault, SimDisk};
