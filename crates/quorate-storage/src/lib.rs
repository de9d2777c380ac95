//! Durable storage for a Raft node: a checksummed write-ahead log with group commit, and snapshot files.
//!
//! The write-ahead log, [`Journal`], stores ballots and log entries in a single sequence, and makes a whole batch
//! durable with one `fdatasync`. Segments are zero-filled in advance and recycled, so a sync writes data but no
//! metadata. Each record's checksum covers its position in the journal, and each record states which earlier records
//! were already durable. Recovery can therefore tell a torn write, which was never acknowledged, from corruption of an
//! acknowledged record.
//!
//! The journal runs on any [`Disk`](quorate_core::Disk). [`FileDisk`] is a directory in the file system, [`SimDisk`]
//! injects faults for tests, and [`CellDisk`] keeps all files in one remote value that supports compare-and-swap.
//!
//! `quorate` manages its own storage. Depend on this crate directly if you write a driver for the sans-I/O protocols,
//! or want to test your own storage code against [`SimDisk`].
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-core = { git = "REPOSITORY" }
//! quorate-storage = { git = "REPOSITORY" }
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
//! - **J1** A synced record survives every crash.
//! - **J2** Recovery restores the state after some prefix of the written records.
//! - **J3** A torn tail is truncated and reported. If a record before it is damaged, the journal refuses to open and
//!   changes nothing.
//! - **J4** Old records in a recycled segment are never read again.
//! - **J5** After a failed write or sync, the journal accepts nothing more.
//! - **J6** The state that recovery returns is durable, even if part of it was only in the page cache.
//! - **J7** A full disk loses no accepted record and does not prevent the journal from opening.
//! - **J8** [`Journal::replace`] is atomic. [`Journal::examine`] changes nothing.
//! - **J9** Rolled-back entries are durable before the record that removes them from the log.
//! - **J10** A damaged journal is moved aside as a whole, and this crate never deletes it. After a crash at any moment,
//!   the next start finds either the old journal or an empty one that knows its cluster.
//! - **J11** Large snapshots and segment files are written in pieces, and a record waits for at most one piece. A
//!   snapshot is complete before the log has grown by the snapshot's size. Its entries are kept until its mark is
//!   durable.
//! - **J12** The next owner of a cell finds everything that a [`CellDisk`] has synced, even if responses were lost.
//!   From then on, every sync by the previous owner fails.
//! - **J13** A cell that does not hold the complete state of a disk is refused and left unchanged.
//! - **J14** A format 3 record is always in a segment whose header says format 3, so an older release refuses the
//!   journal as an unknown format. Otherwise, it would mistake the record for damage and move the journal aside.
//! - **J15** A disk onto which a backup is being restored is refused until it holds the whole state.
//! - **J16** A large state is recovered as a stream, with the same result as in one piece. A snapshot that arrives in
//!   pieces changes nothing until all of them are durable.
//!
//! Two limitations remain. Damage in the very last batch looks like a torn write, because no later record proves that
//! the batch was durable. [`Journal::mark_durable`] writes that proof. And if the newest segment is cut short or missing,
//! as in an interrupted copy, the journal may open without its last records.
//!
//! # Out of scope
//!
//! The journal's calls block; `quorate-tokio` runs them on a thread of their own. `quorate-election` and
//! `quorate-replication` define what the records mean, and `quorate-wire` encodes them.
//!
//! # Sources
//!
//! - Rebello et al. 2020, "Can applications recover from fsync failures?": why a failed sync is fatal to the journal,
//!   and why recovery rewrites the tail.
//! - Alagappan et al. 2018, "Protocol-aware recovery for consensus-based storage": telling crashes from corruption.
//! - Pillai et al. 2014, "All file systems are not created equal": which writes and file names a crash may lose.

mod disk;
mod error;
mod format;
pub mod internal;
mod journal;
mod room;

pub use disk::conformance::check_disk;
pub use disk::data_dir_view::DataDirView;
pub use disk::diskless::{Cell, CellDisk, CellError};
pub use disk::file_disk::FileDisk;
pub use disk::file_disk::directory_lock::DataDirError;
pub use disk::sim_disk::{BitPlace, CrashMode, DiskCounters, DiskImage, Fault, SimDisk};
pub use error::{Damage, OpenError, WriteError};
pub use journal::Journal;
pub use journal::examine::Examined;
pub use journal::options::Options;
pub use journal::put_aside::PutAside;
pub use journal::recovery::Opened;
pub use journal::recovery::torn_tail::Torn;
pub use journal::salvage::Remains;
