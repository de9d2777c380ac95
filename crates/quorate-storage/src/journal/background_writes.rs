//! Background writes of the journal: large snapshots, and zeros for future segments. They are
//! written in pieces between the batches, so that no record waits for a whole file.

use quorate_core::{DiskFile, LogId};

use crate::error::{WriteError, is_full};
use crate::format::file_names::Name;
use crate::format::segment;
use crate::journal::Journal;
use crate::journal::background_snapshot::cancel_snapshots;

/// The progress and pace of the background writes.
pub(crate) struct BackgroundWork {
    spare: Option<SpareInProgress>,
    /// Whether the disk was too full for a spare. The next segment tries again and reports the
    /// error.
    lacks_room: bool,
    /// The journal's counter at the last background write, or when there was no more work.
    counter: u64,
}

/// A spare that is being filled with zeros.
pub(crate) struct SpareInProgress {
    number: u64,
    file: Box<dyn DiskFile>,
    /// Bytes filled so far.
    filled: u64,
}

impl BackgroundWork {
    /// No work yet, for a journal with this counter.
    pub(crate) const fn none(counter: u64) -> Self {
        Self { spare: None, lacks_room: false, counter }
    }
}

impl Journal {
    /// Whether there is background work. Call [`Self::do_background_work`] in each pause, and
    /// whenever [`Self::is_background_work_due`].
    #[must_use]
    pub fn has_background_work(&self) -> bool {
        !self.is_aside && (self.has_pending_snapshot() || self.needs_spare())
    }

    /// Whether at least [`Options::piece_bytes`](crate::Options::piece_bytes) of records were
    /// written since the last background write. If the next piece is written now, even while
    /// records wait, a snapshot is complete before the log has grown by its size, and every new
    /// segment finds a spare. A lazy snapshot is always due.
    #[must_use]
    pub fn is_background_work_due(&self) -> bool {
        let has_grown = self.counter - self.background.counter >= self.options.piece_bytes as u64;
        (has_grown || self.has_lazy_snapshot()) && self.has_background_work()
    }

    /// Writes and syncs the next piece of a snapshot and of a spare segment. The piece of the
    /// snapshot is as large as the records since the last call, at least
    /// [`Options::piece_bytes`](crate::Options::piece_bytes). That of a lazy snapshot is larger, and
    /// that of the spare is twice as large.
    ///
    /// Returns the last entry of a completed snapshot. After the next [`Self::sync`]
    /// that snapshot replaces its entries, and their segments are recycled.
    ///
    /// # Errors
    ///
    /// [`WriteError::Disk`] and [`WriteError::Poisoned`] are final. After any other error the
    /// snapshot was discarded, and its entries stay.
    pub fn do_background_work(&mut self) -> Result<Option<LogId>, WriteError> {
        self.guarded(|journal| {
            let grown = journal.counter - journal.background.counter;
            journal.background.counter = journal.counter;
            let bytes = grown.max(journal.options.piece_bytes as u64);
            if journal.needs_spare() {
                // The spare is started when half of the segment is used, so it must grow twice as
                // fast.
                match journal.fill_spare(2 * bytes) {
                    // The snapshot continues: when it is complete, it frees space.
                    Err(WriteError::Full { .. }) => journal.background.lacks_room = true,
                    filled => filled?,
                }
            }
            journal.continue_snapshot(usize::try_from(grown).unwrap_or(usize::MAX))
        })
    }

    /// Records that were written while there was no background work do not count for the pace.
    pub(crate) fn reset_pace(&mut self) {
        if !self.has_background_work() {
            self.background.counter = self.counter;
        }
    }

    /// Whether the next segment would have to wait for a file.
    fn needs_spare(&self) -> bool {
        let is_half_full = self.tail.offset > self.tail.sealed.capacity / 2;
        self.spares.len() < SPARES_MIN && is_half_full && !self.background.lacks_room
    }

    /// Makes sure that a new segment can begin. On a full disk an unfinished snapshot is removed,
    /// because records are more important, and so are all segments that wait to be recycled.
    pub(crate) fn ensure_spares(&mut self) -> Result<(), WriteError> {
        while self.spares.len() < SPARES_MIN {
            match self.fill_spare(u64::MAX) {
                Err(WriteError::Full { .. })
                    if self.has_pending_snapshot() || self.has_more_to_recycle =>
                {
                    self.make_room()?;
                }
                filled => filled?,
            }
        }
        self.background.lacks_room = false;
        Ok(())
    }

    /// Frees all space that the journal can do without, at once. All records must be synced.
    pub(super) fn make_room(&mut self) -> Result<(), WriteError> {
        cancel_snapshots(self);
        if self.has_more_to_recycle {
            self.recycle_up_to(u64::MAX).map_err(|source| WriteError::Disk { source })?;
        }
        self.disk.await_room();
        Ok(())
    }

    /// Writes and syncs the next `bytes` zeros of a file for a future segment.
    fn fill_spare(&mut self, bytes: u64) -> Result<(), WriteError> {
        let mut spare = match self.background.spare.take() {
            Some(spare) => spare,
            None => {
                let number = self.next_spare;
                self.next_spare += 1;
                SpareInProgress {
                    number,
                    file: self.disk.open(&Name::Spare(number).text())?,
                    filled: 0,
                }
            }
        };
        let size = self.options.segment_bytes;
        let end = size.min(spare.filled.saturating_add(bytes));
        let filled = segment::fill(&mut *spare.file, spare.filled, end);
        if let Err(error) = filled.and_then(|()| spare.file.sync()) {
            if is_full(&error) {
                // A failure is harmless: the next start removes the file.
                let _ = self.disk.remove(&Name::Spare(spare.number).text());
            }
            return Err(error.into());
        }
        spare.filled = end;
        if end == size {
            self.spares.push_back(spare.number);
        } else {
            self.background.spare = Some(spare);
        }
        Ok(())
    }
}

/// How many spares there must be before one is used. The second is the reserve for a start on a
/// full disk.
const SPARES_MIN: usize = 2;
