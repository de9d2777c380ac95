//! The write-ahead log. This file defines the journal and opens it. The others append and sync records, rotate
//! segments, recover the journal at startup, write large files in the background, and serve the tools that inspect
//! or repair a data directory.

pub(crate) mod append_and_sync;
pub(crate) mod background_snapshot;
mod background_writes;
pub(crate) mod detached_state;
pub(crate) mod examine;
pub(crate) mod flags;
pub(crate) mod options;
pub(crate) mod put_aside;
pub(crate) mod receive_snapshot;
pub(crate) mod recovery;
pub(crate) mod replace_state;
pub(crate) mod restore_backup;
pub(crate) mod salvage;
mod segment_rotation;
mod term_index;

use std::collections::VecDeque;
use std::fmt;

use quorate_core::{Disk, DiskId, Recovered};

use crate::error::OpenError;
use crate::format::checkpoint::Checkpoint;
use crate::format::segment::{Sealed, Tail};
use crate::format::snapshot::writer::SnapshotWriter;
use crate::journal::background_snapshot::PendingSnapshots;
use crate::journal::background_writes::BackgroundWork;
use crate::journal::options::Options;

use crate::journal::recovery::Opened;
use crate::journal::term_index::Terms;

/// The largest batch that is collected before it is written without a sync, in bytes.
const BATCH_MAX: usize = 1 << 20;

/// The write-ahead journal of a node: identity, ballots, log entries and snapshots, in the order in
/// which they were written.
///
/// It keeps no entries in memory, only the state that the next record needs.
pub struct Journal {
    pub(crate) disk: Box<dyn Disk>,
    pub(crate) options: Options,
    pub(crate) opened: Opened,
    /// The format that is written to the head of new segments.
    pub(crate) format: u32,
    /// The complete segments, oldest first. The segment that is being written is `tail`.
    pub(crate) sealed: VecDeque<Sealed>,
    pub(crate) tail: Tail,
    /// Files for future segments, by number; the oldest is taken first.
    pub(crate) spares: VecDeque<u64>,
    pub(crate) next_spare: u64,
    /// The last indexes of all snapshots with a written mark, oldest first.
    pub(crate) snapshots: Vec<u64>,
    /// Snapshots that are being written in the background.
    pub(crate) pending_snapshots: PendingSnapshots,
    /// The file of a leader's snapshot that is still arriving.
    pub(crate) received: Option<SnapshotWriter>,
    pub(crate) background: BackgroundWork,
    /// Whether the last recycling left segments for later.
    pub(crate) has_more_to_recycle: bool,
    /// The state after all records so far, without the entries.
    pub(crate) state: Checkpoint,
    pub(crate) terms: Terms,
    /// Frames that were not written to the file yet. The buffer is reused. All frames belong to the
    /// generation of `tail`.
    pub(crate) batch: Vec<u8>,
    /// How many bytes of frames were ever written, and how many of them are durable. Invariant:
    /// `durable <= counter`.
    pub(crate) counter: u64,
    pub(crate) durable: u64,
    /// Whether the last frame is a [`Kind::DurableMark`](crate::format::frame::Kind::DurableMark).
    pub(crate) has_durable_mark: bool,
    pub(crate) poisoned: bool,
    /// Whether this journal was put aside and another one took its place.
    pub(crate) is_aside: bool,
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal")
            .field("generation", &self.tail.sealed.generation)
            .field("counter", &self.counter)
            .field("durable", &self.durable)
            .field("poisoned", &self.poisoned)
            .finish_non_exhaustive()
    }
}

impl Journal {
    /// Opens the journal on `disk`, or creates one if the disk is empty.
    ///
    /// Records that a crash left incomplete at the end are truncated and reported in
    /// [`Self::opened`]. The returned state is durable, even if a sync failed before the restart.
    /// Reads all segments and writes one.
    ///
    /// # Errors
    ///
    /// [`OpenError::Damaged`], [`OpenError::SnapshotDamaged`] or [`OpenError::JournalMissing`] if
    /// durable records cannot be read. Nothing is changed then, so that the data directory can
    /// still be examined. Other errors mean a full or failing disk, or an unknown format.
    pub fn open(disk: Box<dyn Disk>, options: Options) -> Result<(Self, Recovered), OpenError> {
        recovery::open(disk, options, None)
    }

    /// Opens the journal like [`Self::open`], but puts a damaged journal aside
    /// ([`Opened::put_aside`]) if the other nodes form a quorum without this node, according to its
    /// readable records. The new journal is empty except for the identity: the same node and
    /// cluster, on the disk `next`. The cluster treats the node like one that lost its disk.
    ///
    /// # Errors
    ///
    /// As [`Self::open`]. [`OpenError::Irreplaceable`] if an operator must repair the damage.
    pub fn open_or_put_aside(
        disk: Box<dyn Disk>,
        options: Options,
        next: DiskId,
    ) -> Result<(Self, Recovered), OpenError> {
        recovery::open(disk, options, Some(next))
    }

    /// What was found when this journal was opened.
    #[must_use]
    pub const fn opened(&self) -> &Opened {
        &self.opened
    }

    /// Whether a disk failure closed the journal permanently.
    #[must_use]
    pub const fn is_poisoned(&self) -> bool {
        self.poisoned
    }

    /// Whether there are records that need a [`Self::sync`].
    #[must_use]
    pub const fn is_unsynced(&self) -> bool {
        self.durable < self.counter
    }
}
