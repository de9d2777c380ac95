//! [`DetachedState`]: a large state that recovery has checked, but left on the disk to be loaded as a stream.

use quorate_core::{Disk, Entry, LogId, Record};

use crate::error::{Damage, OpenError};
use crate::format::skipped_entries::SkippedEntries;
use crate::format::snapshot::reader::SnapshotReader;
use crate::journal::Journal;
use crate::journal::recovery::chain::Chain;
use crate::journal::recovery::{Inventory, Segment};

/// Where the state of a recovered, detached snapshot is: in a snapshot file, in committed entries after it, or both.
///
/// Load it before anything but an identity is written to the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DetachedState {
    /// The last entry of the snapshot file, and the length of its state in bytes.
    pub(crate) file: Option<(LogId, u64)>,
    pub(crate) entries: Option<SkippedEntries>,
}

impl DetachedState {
    /// The last entry of the snapshot file, and the length of its state in bytes.
    #[must_use]
    pub const fn file(&self) -> Option<(LogId, u64)> {
        self.file
    }

    /// The number of entries after the snapshot file.
    #[must_use]
    pub fn entry_count(&self) -> u64 {
        self.entries.as_ref().map_or(0, |entries| entries.last.index.0 + 1 - entries.first.0)
    }

    /// Opens the snapshot file, if there is one.
    ///
    /// # Errors
    ///
    /// The disk has failed, or the file was changed since the recovery.
    pub fn open_file(&self, disk: &mut dyn Disk) -> Result<Option<SnapshotReader>, OpenError> {
        self.file.map(|(last, _)| SnapshotReader::open(disk, last)).transpose()
    }

    /// Passes the entries after the snapshot file to `apply`, in order. Holds one segment in memory at a time.
    ///
    /// # Errors
    ///
    /// The first error of `apply`, or one as for [`open_file`](Self::open_file).
    pub fn read_entries<E: From<OpenError>>(
        &self,
        disk: &mut dyn Disk,
        mut apply: impl FnMut(&Entry) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(skipped) = &self.entries else { return Ok(()) };
        let inventory = Inventory::take(disk).map_err(OpenError::from)?;
        let mut next = skipped.first;
        let mut damage = OpenError::JournalMissing;
        let mut chain = Chain::read(disk, &inventory)?;
        chain.skip_up_to(skipped.first.previous());
        for link in chain.links {
            let segment = Segment::read(disk, link.generation)?;
            for record in segment.readable() {
                let Record::Entries(entries) = record else { continue };
                for entry in &entries {
                    // Two entries with the same index and term are equal, so the first copy will do.
                    if entry.id.index == next && skipped.contains(entry.id) {
                        apply(entry)?;
                        next = next.next();
                    }
                }
            }
            if next > skipped.last.index {
                return Ok(());
            }
            damage = segment.damaged(0, Damage::EntriesMissing);
        }
        Err(damage.into())
    }
}

/// The disk, to load [`Opened::detached`](crate::Opened::detached) from.
pub fn disk_of(journal: &mut Journal) -> &mut dyn Disk {
    &mut *journal.disk
}
