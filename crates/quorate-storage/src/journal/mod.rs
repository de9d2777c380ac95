//! The write-ahead log. This file appends records, syncs them in batches, and switches and
//! recycles segments. The others recover the journal at startup, write large files in the
//! background, and serve the tools that inspect or repair a data directory.

mod background_snapshot;
mod background_writes;
pub(crate) mod examine;
mod flags;
pub(crate) mod options;
pub(crate) mod put_aside;
pub(crate) mod recovery;
mod replace_state;
mod restore_backup;
pub(crate) mod salvage;
mod term_index;

use std::collections::VecDeque;
use std::fmt;
use std::io;

use quorate_core::{
    Ballot, Disk, DiskFile, DiskId, LogId, Record, Recovered, Snapshot, buggify, mutant,
    newest_format,
};
use serde::Serialize;

use crate::error::{OpenError, WriteError};
use crate::format::checkpoint::{Checkpoint, SnapshotMark, first_of_consecutive};
use crate::format::file_names::Name;
use crate::format::frame::{self, Kind, Position};
use crate::format::segment::{self, Head, Sealed, Tail};
use crate::format::{codec, rolled_back, snapshot};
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
    pub(crate) background: BackgroundWork,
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
    /// Whether the last frame is a [`Kind::DurableMark`].
    pub(crate) has_durable_mark: bool,
    pub(crate) poisoned: bool,
    /// Whether this journal was put aside and another one took its place.
    pub(crate) is_aside: bool,
}

/// An open file that is about to become a segment.
struct Spare {
    number: u64,
    file: Box<dyn DiskFile>,
    /// Its size in bytes.
    capacity: u64,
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

    /// Accepts `record`. It is durable after the next [`Self::sync`].
    ///
    /// A record that begins a new segment causes syncs at once. [`Record::Rejected`] and
    /// [`Record::Settled`] are durable on return, together with all earlier records.
    ///
    /// A snapshot that is not newer than the newest one is skipped. Otherwise its file is written
    /// before this returns, with one exception: if the snapshot is large and the journal has its
    /// entries, [`Self::do_background_work`] writes the file later. Until then the entries hold the
    /// same state.
    ///
    /// # Errors
    ///
    /// [`WriteError::Disk`] and [`WriteError::Poisoned`] are final. After any other error the
    /// record was not accepted, and the journal keeps working.
    pub fn write(&mut self, record: &Record) -> Result<(), WriteError> {
        if self.is_aside {
            return Err(WriteError::Poisoned);
        }
        self.guarded(|journal| journal.write_guarded(record))
    }

    /// Makes all records so far durable, with one fdatasync.
    ///
    /// After the mark of a snapshot it also recycles the segments that hold only entries of that
    /// snapshot.
    ///
    /// # Errors
    ///
    /// [`WriteError::Disk`] and [`WriteError::Poisoned`]. Both are final: a failed fsync is never
    /// retried.
    pub fn sync(&mut self) -> Result<(), WriteError> {
        self.guarded(Self::sync_guarded)
    }

    /// Writes all records so far to the operating system. They survive a crash of the process, but
    /// not of the machine; for that, call [`Self::sync`]. Both methods have the same errors.
    pub fn flush(&mut self) -> Result<(), WriteError> {
        self.guarded(|journal| journal.write_batch(journal.batch.len()))
    }

    /// Syncs all records so far and then writes a durable mark, which proves that they were synced.
    ///
    /// Without the mark, damage to the very last batch looks like a torn write, and the next start
    /// truncates the batch. Call this when idle and before a clean stop. Costs nothing if nothing
    /// was written since the last mark, otherwise up to two syncs. Fails as [`Self::write`] does.
    pub fn mark_durable(&mut self) -> Result<(), WriteError> {
        self.guarded(|journal| {
            journal.sync_guarded()?;
            if !journal.has_durable_mark {
                journal.push(Kind::DurableMark, &())?;
                journal.has_durable_mark = true;
                journal.sync_guarded()?;
            }
            Ok(())
        })
    }

    /// Runs `act` unless an earlier call failed permanently, and remembers whether this one did.
    pub(crate) fn guarded<T: Default>(
        &mut self,
        act: impl FnOnce(&mut Self) -> Result<T, WriteError>,
    ) -> Result<T, WriteError> {
        if self.poisoned {
            return Err(WriteError::Poisoned);
        }
        if self.is_aside {
            // All records were durable before the journal was put aside.
            return Ok(T::default());
        }
        let result = act(self);
        self.poisoned |= matches!(result, Err(WriteError::Disk { .. } | WriteError::Poisoned));
        result
    }

    fn write_guarded(&mut self, record: &Record) -> Result<(), WriteError> {
        self.switch_format(record)?;
        match record {
            Record::Snapshot(snapshot) => return self.write_snapshot(snapshot),
            // These records change files of their own, at once. All earlier records are synced
            // first, so that a crash cannot lose them and keep the later change.
            Record::Rejected(rejected) => {
                self.sync_guarded()?;
                return rolled_back::write(&mut *self.disk, rejected);
            }
            Record::Settled(at) => {
                self.sync_guarded()?;
                let removed = rolled_back::remove(&mut *self.disk, *at);
                return removed.map_err(|source| WriteError::Disk { source });
            }
            Record::Anew(identity) => {
                self.sync_guarded()?;
                if !put_aside::has_room(&*self.disk)? {
                    return Err(WriteError::NoMoreAside);
                }
                put_aside::start_new_journal(&mut *self.disk, identity.clone())?;
                self.is_aside = true;
            }
            Record::Entries(entries) => {
                self.check_place(entries)?;
                self.push(Kind::Record, record)?;
                self.terms.append(entries);
                self.state.tip = self.terms.tip();
                self.tail.sealed.highest = self.tail.sealed.highest.max(self.terms.tip());
            }
            Record::Identity(_) | Record::Ballot(_) | Record::Pledge(_) | Record::Commit(_) => {
                self.push(Kind::Record, record)?;
                self.state.apply(record);
            }
        }
        Ok(())
    }

    /// Begins a segment of a newer format if `record` needs it.
    fn switch_format(&mut self, record: &Record) -> Result<(), WriteError> {
        let before = self.format;
        let needed = record.format();
        if needed <= before || needed > newest_format() || mutant!("journal-keeps-format") {
            return Ok(());
        }
        self.format = needed;
        self.change_segment(self.batch.len()).inspect_err(|_| self.format = before)
    }

    /// Refuses entries that leave a gap or overwrite committed entries.
    fn check_place(&self, entries: &[quorate_core::Entry]) -> Result<(), WriteError> {
        let tip = self.terms.tip();
        let commit = self.state.commit;
        let first = first_of_consecutive(entries);
        let fits = first.is_some_and(|first| {
            first <= tip.next() && first > self.terms.base().index.max(commit.min(tip))
        });
        let first = first.unwrap_or_default();
        if fits { Ok(()) } else { Err(WriteError::Misplaced { first, tip, commit }) }
    }

    fn write_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), WriteError> {
        if snapshot.last.index <= self.terms.base().index {
            return Ok(());
        }
        if self.can_write_in_background(snapshot) {
            return self.queue_snapshot(&snapshot.clone().into());
        }
        self.cancel_snapshots();
        snapshot::write(&mut *self.disk, snapshot)?;
        self.mark_snapshot(snapshot.last)
    }

    /// Writes the mark of the completed snapshot up to `last`. The snapshot then
    /// replaces its entries.
    pub(crate) fn mark_snapshot(&mut self, last: LogId) -> Result<(), WriteError> {
        let mark = SnapshotMark { last, kept: self.terms.contains(last) };
        self.push(Kind::SnapshotMark, &mark).inspect_err(|error| {
            if matches!(error, WriteError::Full { .. }) {
                // A failure is harmless: a snapshot without a mark is ignored.
                let _ = self.disk.remove(&Name::Snapshot(last.index.0).text());
            }
        })?;
        self.terms.cover(mark.last);
        self.state.cover(mark.last);
        self.state.tip = self.terms.tip();
        self.snapshots.push(mark.last.index.0);
        if mutant!("old-snapshot-removed-early") {
            self.recycle().map_err(|source| WriteError::Disk { source })?;
        }
        Ok(())
    }

    /// Appends a frame to the batch.
    pub(crate) fn push(&mut self, kind: Kind, body: &impl Serialize) -> Result<(), WriteError> {
        let mut start = self.batch.len();
        frame::begin(&mut self.batch);
        if let Err(error) = codec::encode_into(body, &mut self.batch) {
            self.batch.truncate(start);
            return Err(error);
        }
        let bytes = frame::pad(&mut self.batch, start);
        let is_full = self.tail.offset + self.batch.len() as u64 > self.tail.sealed.capacity;
        if is_full || buggify("a segment ends early") {
            self.change_segment(start)?;
            start = 0;
        }
        let position = Position { generation: self.tail.sealed.generation, counter: self.counter };
        frame::seal(&mut self.batch[start..], kind, bytes, position, self.durable);
        self.counter += (self.batch.len() - start) as u64;
        self.has_durable_mark = false;
        if self.batch.len() >= BATCH_MAX || buggify("a batch is written early") {
            let length = self.batch.len();
            self.write_batch(length)?;
        }
        Ok(())
    }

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

    /// Writes the first `length` bytes of the batch to the file, without a sync.
    fn write_batch(&mut self, length: usize) -> Result<(), WriteError> {
        if length > 0 {
            let written = self.tail.file.write_at(self.tail.offset, &self.batch[..length]);
            // Even a full disk is a fatal error here: the file has its full size already, and it is
            // unknown which part of the batch was written.
            written.map_err(|source| WriteError::Disk { source })?;
            self.tail.offset += length as u64;
            self.batch.drain(..length);
            // Frees the memory that one huge record needed.
            self.batch.shrink_to(4 * BATCH_MAX);
        }
        Ok(())
    }

    fn sync_guarded(&mut self) -> Result<(), WriteError> {
        let length = self.batch.len();
        self.write_batch(length)?;
        if mutant!("ack-before-fsync") {
            return Ok(());
        }
        self.sync_tail()?;
        self.reset_pace();
        if self.snapshots.len() > 1 || self.has_covered() {
            self.recycle().map_err(|source| WriteError::Disk { source })?;
        }
        Ok(())
    }

    fn sync_tail(&mut self) -> Result<(), WriteError> {
        if self.durable < self.counter {
            self.tail.file.sync().map_err(|source| WriteError::Disk { source })?;
            self.durable = self.counter;
        }
        Ok(())
    }

    /// Begins a new segment with space for a frame of `size` bytes. The old segment is synced
    /// already.
    fn next_segment(&mut self, size: usize) -> Result<(), WriteError> {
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
            // The rename comes after the sync, so that every file with the name of a segment has a
            // complete head. Otherwise the file is damaged.
            self.disk.rename(&name, &segment)?;
            if !mutant!("segment-name-not-durable") {
                self.disk.sync_names()?;
            }
            Ok(file)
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

    fn has_covered(&self) -> bool {
        let covered = self.state.covered();
        let is_covered =
            |sealed: &Sealed| sealed.highest <= covered || mutant!("journal-recycles-too-early");
        self.sealed.front().is_some_and(is_covered)
    }

    /// Recycles the segments and removes the snapshots that the newest snapshot replaces. The mark
    /// of that snapshot is durable.
    pub(crate) fn recycle(&mut self) -> io::Result<()> {
        let mut freed = Vec::new();
        while self.has_covered()
            && let Some(sealed) = self.sealed.pop_front()
        {
            if let Some(spare) = self.release(&sealed, freed.len())? {
                freed.push(spare);
            }
        }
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
