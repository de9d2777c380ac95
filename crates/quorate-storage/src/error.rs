//! Errors of opening and writing a journal, and the effect of each on the data.

use std::io;

use quorate_core::LogIndex;

/// Why a journal was not opened. No error changes anything that was durable.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// Durable records cannot be read. The node must not vote with the remaining records, nor with
    /// an older copy of the data directory. Keep the directory: it may hold the only copy of some
    /// acknowledged writes. See [`Journal::open_or_put_aside`](crate::Journal::open_or_put_aside).
    #[error("{segment} is damaged at byte {offset}: {damage}")]
    Damaged {
        /// The damaged file.
        segment: String,
        /// Position of the damage in the file, in bytes.
        offset: u64,
        /// The kind of damage.
        damage: Damage,
    },
    /// The snapshot that the journal needs is missing or fails its checksums. Treat it like
    /// [`Self::Damaged`].
    #[error("{name} is missing or damaged")]
    SnapshotDamaged {
        /// The snapshot file.
        name: String,
    },
    /// There are snapshots but no journal: its files were removed. Treat it like [`Self::Damaged`].
    #[error("there are snapshots but no journal: its files were removed")]
    JournalMissing,
    /// The restore of a backup is incomplete
    /// ([`Journal::begin_restore`](crate::Journal::begin_restore)). A node that started here would
    /// begin without the data.
    #[error("a backup was not restored to its end: restore it again, or empty the data directory")]
    RestoreUnfinished,
    /// The journal is damaged, and no other node can replace the lost records. Nothing was changed.
    /// Find the data directory of the cluster with the newest records
    /// ([`recovery.md`](REPOSITORY/blob/HEAD/docs/operations/recovery.md)).
    #[error(
        "the journal is damaged, and {why}; nothing was changed: keep the data directory and see \
         docs/operations/recovery.md"
    )]
    Irreplaceable {
        /// Why no other node can replace them.
        why: &'static str,
        /// The damage.
        #[source]
        damage: Box<Self>,
    },
    /// The file was written by another release. Start that release.
    #[error(
        "{name} has format {version}, which this release does not read; start the one that wrote it"
    )]
    UnknownFormat {
        /// The file.
        name: String,
        /// The format of the file.
        version: u32,
    },
    /// There is no space for a new segment, or to put a damaged journal aside. Free some space and
    /// start again.
    #[error("the disk is full; free some space and start again")]
    Full {
        /// The error of the file system.
        source: io::Error,
    },
    /// The disk failed.
    #[error("the data directory cannot be read or written; check the disk")]
    Disk {
        /// The error of the file system.
        source: io::Error,
    },
}

impl From<io::Error> for OpenError {
    fn from(source: io::Error) -> Self {
        if is_full(&source) { Self::Full { source } } else { Self::Disk { source } }
    }
}

impl OpenError {
    /// Whether durable records are damaged. All other errors can be repaired: by another release,
    /// free space or a working disk.
    #[must_use]
    pub const fn is_damage(&self) -> bool {
        match self {
            Self::Damaged { .. } | Self::SnapshotDamaged { .. } | Self::JournalMissing => true,
            Self::Irreplaceable { .. }
            | Self::RestoreUnfinished
            | Self::UnknownFormat { .. }
            | Self::Full { .. }
            | Self::Disk { .. } => false,
        }
    }
}

/// The kind of damage in a journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Damage {
    /// The head of a segment fails its checksum, although it was durable before the segment got its
    /// name.
    #[error("the head of the segment is not valid")]
    Head,
    /// A durable record fails its checksum or is missing.
    #[error("a durable record is not valid")]
    Record,
    /// A record passes its checksum, but its content cannot be valid.
    #[error("the content of a record is not valid")]
    Meaning,
    /// Entries that no snapshot contains are missing: a segment was removed.
    #[error("earlier log entries are missing")]
    EntriesMissing,
}

/// Why a record was not accepted, or a sync failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// There is no space for another segment or snapshot. The record was not accepted, earlier
    /// records are unaffected, and the journal works again as soon as there is space.
    #[error("the disk is full; free some space")]
    Full {
        /// The error of the file system.
        source: io::Error,
    },
    /// The disk failed, and it is unknown which unsynced records are durable. The journal accepts
    /// nothing more, because a failed fsync must never be retried. Stop the node and open the
    /// journal again.
    #[error("the disk failed; stop the node and check the disk")]
    Disk {
        /// The error of the file system.
        source: io::Error,
    },
    /// An earlier call failed with [`Self::Disk`].
    #[error("the disk failed earlier; stop the node and check the disk")]
    Poisoned,
    /// The record was not accepted: the limit of 2 journals that were put aside is reached, so this
    /// journal stays in use. Their cause still exists and needs an operator
    /// ([`recovery.md`](REPOSITORY/blob/HEAD/docs/operations/recovery.md)).
    #[error(
        "2 journals were put aside already, and a third would only fill the disk: test memory and disk \
         of this machine, then remove the files `aside-*`"
    )]
    NoMoreAside,
    /// The record was not accepted because it is too large: split it.
    #[error("a record is above the limit of {bytes_max} bytes; split it")]
    TooLarge {
        /// The largest size that is accepted.
        bytes_max: usize,
    },
    /// The record was not accepted: it would leave a gap in the log or overwrite committed entries.
    #[error(
        "entries from index {first} do not fit a log that ends at {tip} and is committed up to {commit}"
    )]
    Misplaced {
        /// The index of its first entry; zero if it has none.
        first: LogIndex,
        /// The last entry of the log.
        tip: LogIndex,
        /// The commit index.
        commit: LogIndex,
    },
    /// The record was not accepted: it cannot be encoded.
    #[error("a record cannot be encoded")]
    Unencodable,
}

impl From<io::Error> for WriteError {
    fn from(source: io::Error) -> Self {
        if is_full(&source) { Self::Full { source } } else { Self::Disk { source } }
    }
}

/// Whether the error means that the disk is full.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
