//! Appends records to the journal, and makes them durable with fsync. An error of the disk poisons the journal.

use quorate_core::internal::LARGE_STATE_FORMAT;
use quorate_core::internal::is_detached;
use quorate_core::{LogId, Record, Snapshot, buggify, mutant};
use serde::Serialize;

use crate::error::WriteError;
use crate::format::checkpoint::{SnapshotMark, first_of_consecutive};
use crate::format::file_names::Name;
use crate::format::frame::{self, Kind, Position};
use crate::format::{codec, rolled_back, snapshot};
use crate::journal::background_snapshot::cancel_snapshots;
use crate::journal::{BATCH_MAX, Journal, put_aside};

impl Journal {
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
    /// snapshot. Of a long log it recycles the first 64 MiB, and the rest follows as new segments are needed.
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
        self.raise_format(record.format())?;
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
            Record::Reset(identity) => {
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
            Record::Identity(_)
            | Record::Ballot(_)
            | Record::BootstrapPromise(_)
            | Record::Commit(_) => {
                self.push(Kind::Record, record)?;
                self.state.apply(record);
                self.discard_received_if_committed();
            }
        }
        Ok(())
    }

    /// Begins a segment of the format `needed`, if that is newer.
    fn raise_format(&mut self, needed: u32) -> Result<(), WriteError> {
        let before = self.format;
        if needed <= before {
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
        cancel_snapshots(self);
        if is_detached(snapshot) {
            self.finish_received(snapshot)?;
        } else {
            self.discard_received_up_to(snapshot.last.index);
            snapshot::writer::write(&mut *self.disk, &snapshot.clone().into())?;
        }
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

    /// Writes the first `length` bytes of the batch to the file, without a sync.
    pub(super) fn write_batch(&mut self, length: usize) -> Result<(), WriteError> {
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

    pub(super) fn sync_guarded(&mut self) -> Result<(), WriteError> {
        let length = self.batch.len();
        self.write_batch(length)?;
        if mutant!("ack-before-fsync") {
            return Ok(());
        }
        self.sync_tail()?;
        self.reset_pace();
        if self.snapshots.len() > 1 || (self.has_covered() && !self.has_more_to_recycle) {
            self.recycle().map_err(|source| WriteError::Disk { source })?;
        }
        Ok(())
    }

    pub(super) fn sync_tail(&mut self) -> Result<(), WriteError> {
        if self.durable < self.counter {
            self.tail.file.sync().map_err(|source| WriteError::Disk { source })?;
            self.durable = self.counter;
        }
        Ok(())
    }
}

/// Makes older releases refuse this journal, because its state has become too large for them. Fails as
/// [`Journal::write`] does.
pub fn begin_large_format(journal: &mut Journal) -> Result<(), WriteError> {
    journal.guarded(|journal| journal.raise_format(LARGE_STATE_FORMAT))
}
