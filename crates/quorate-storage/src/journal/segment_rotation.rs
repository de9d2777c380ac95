//! Begins a new segment when the current one is full, and recycles the segments that a snapshot has replaced.

use std::io;

use quorate_core::{Ballot, DiskFile, mutant};

use crate::error::WriteError;
use crate::format::file_names::Name;
use crate::format::segment::{self, Head, Sealed, Tail};
use crate::journal::Journal;

/// How many bytes of segments are recycled with a new snapshot, and in each later step. The log of a large state has
/// gigabytes. Freeing them at once stalls every sync for seconds, if the file system discards the blocks.
const RECYCLED_AT_ONCE: u64 = 64 << 20;
const RECYCLED_PER_STEP: u64 = 16 << 20;

/// An open file that is about to become a segment.
struct Spare {
    number: u64,
    file: Box<dyn DiskFile>,
    /// Its size in bytes.
    capacity: u64,
}

impl Journal {
    /// Writes and syncs the batch up to `start`, and begins a new segment for the rest. If the disk
    /// is full, the rest is dropped.
    pub(crate) fn change_segment(&mut self, start: usize) -> Result<(), WriteError> {
        let size = self.batch.len() - start;
        let result = self
            .write_batch(start)
            .and_then(|()| if mutant!("segment-left-unsynced") { Ok(()) } else { self.sync_tail() })
            .and_then(|()| self.next_segment(size));
        if result.is_err() {
            self.batch.clear();
        }
        result
    }

    /// Begins a new segment with space for a frame of `size` bytes. The old segment is synced
    /// already.
    fn next_segment(&mut self, size: usize) -> Result<(), WriteError> {
        // So the journal never grows while replaced segments are left.
        if self.has_more_to_recycle {
            self.recycle_up_to(1).map_err(|source| WriteError::Disk { source })?;
        }
        self.begin_segment(self.tail.sealed.generation, size)
    }

    /// As [`Self::next_segment`], for a segment that follows the generation `previous`, which may be
    /// [`Head::NO_PREVIOUS`].
    pub(crate) fn begin_segment(&mut self, previous: u64, size: usize) -> Result<(), WriteError> {
        let mut head = Head {
            version: self.format,
            generation: self.tail.sealed.generation + 1,
            previous,
            base: self.counter,
            durable: self.counter,
            checkpoint: self.state.clone(),
        };
        if mutant!("ballot-lost-on-segment-switch") {
            head.checkpoint.ballot = Ballot::default();
        }
        let bytes = head.encode()?;
        let Spare { number, mut file, capacity } = self.take_spare((bytes.len() + size) as u64)?;
        let segment = Name::Segment(head.generation).text();
        let name = Name::Spare(number).text();
        let begin = || -> io::Result<_> {
            file.write_at(0, &bytes)?;
            file.sync()?;
            // A handle need not follow its file through a rename, so the segment is opened again.
            drop(file);
            // The rename comes after the sync, so that every file with the name of a segment has a
            // complete head. Otherwise the file is damaged.
            self.disk.rename(&name, &segment)?;
            if !mutant!("segment-name-not-durable") {
                self.disk.sync_names()?;
            }
            self.disk.open(&segment)
        };
        let file = begin().map_err(|source| WriteError::Disk { source })?;
        let sealed = Sealed { generation: head.generation, highest: Default::default(), capacity };
        let tail = Tail { sealed, file, offset: bytes.len() as u64 };
        self.sealed.push_back(std::mem::replace(&mut self.tail, tail).sealed);
        Ok(())
    }

    /// Takes or creates a spare with space for `size` bytes.
    fn take_spare(&mut self, size: u64) -> Result<Spare, WriteError> {
        if size > self.options.segment_bytes {
            let (number, file) = self.create_spare(size)?;
            return Ok(Spare { number, file, capacity: size });
        }
        self.ensure_spares()?;
        let number = self.spares.pop_front().ok_or(WriteError::Poisoned)?;
        let file = self.disk.open(&Name::Spare(number).text());
        let file = file.map_err(|source| WriteError::Disk { source })?;
        Ok(Spare { number, file, capacity: self.options.segment_bytes })
    }

    pub(crate) fn create_spare(&mut self, size: u64) -> io::Result<(u64, Box<dyn DiskFile>)> {
        let number = self.next_spare;
        self.next_spare += 1;
        let file = segment::create(&mut *self.disk, &Name::Spare(number).text(), size)?;
        Ok((number, file))
    }

    pub(super) fn has_covered(&self) -> bool {
        let covered = self.state.covered();
        let is_covered =
            |sealed: &Sealed| sealed.highest <= covered || mutant!("journal-recycles-too-early");
        self.sealed.front().is_some_and(is_covered)
    }

    /// Recycles the segments and removes the snapshots that the newest snapshot replaces. The mark
    /// of that snapshot is durable. Segments beyond [`RECYCLED_AT_ONCE`] are left for later.
    pub(crate) fn recycle(&mut self) -> io::Result<()> {
        self.recycle_up_to(RECYCLED_AT_ONCE)
    }

    /// Whether a snapshot has replaced more segments than were recycled so far. One is recycled with each new segment,
    /// and further ones by [`recycle_more`](Self::recycle_more).
    #[must_use]
    pub const fn has_more_to_recycle(&self) -> bool {
        self.has_more_to_recycle && !self.is_aside
    }

    /// Syncs, and recycles a few more segments. Fails as [`Self::sync`] does.
    pub fn recycle_more(&mut self) -> Result<(), WriteError> {
        self.guarded(|journal| {
            journal.sync_guarded()?;
            journal.recycle_up_to(RECYCLED_PER_STEP).map_err(|source| WriteError::Disk { source })
        })
    }

    pub(super) fn recycle_up_to(&mut self, bytes_max: u64) -> io::Result<()> {
        let mut freed = Vec::new();
        let mut bytes = 0;
        while self.has_covered()
            && bytes < bytes_max
            && let Some(sealed) = self.sealed.pop_front()
        {
            bytes += sealed.capacity;
            if let Some(spare) = self.release(&sealed, freed.len())? {
                freed.push(spare);
            }
        }
        self.has_more_to_recycle = self.has_covered();
        let newest = self.state.covered().0;
        for index in self.snapshots.extract_if(.., |index| *index != newest) {
            self.disk.remove(&Name::Snapshot(index).text())?;
        }
        // A recycled file is reused only after its new name is durable. Otherwise a crash could
        // bring the old name back, and new records would appear in an old segment.
        self.disk.sync_names()?;
        self.spares.extend(freed);
        Ok(())
    }

    /// Turns a segment into a spare, or removes the file if there are enough spares. The spare may
    /// be used once its name is durable. `freed` counts segments that became spares in the same
    /// step.
    pub(crate) fn release(&mut self, sealed: &Sealed, freed: usize) -> io::Result<Option<u64>> {
        let name = Name::Segment(sealed.generation).text();
        let fits = sealed.capacity == self.options.segment_bytes;
        if !fits || self.spares.len() + freed >= self.options.spares_max {
            self.disk.remove(&name)?;
            return Ok(None);
        }
        let number = self.next_spare;
        self.next_spare += 1;
        self.disk.rename(&name, &Name::Spare(number).text())?;
        Ok(Some(number))
    }
}
