//! Writes large snapshots in pieces, in the background.
//!
//! This is safe if the journal has the entries of the snapshot. The entries stay until the snapshot
//! file is complete, so a start finds the same state in either.

use quorate_core::{LogId, Record, Snapshot, SnapshotSource, mutant};

use crate::error::WriteError;
use crate::format::frame::Kind;
use crate::format::snapshot::SnapshotWriter;
use crate::journal::Journal;

/// The snapshots that are being written in the background.
#[derive(Default)]
pub(crate) struct PendingSnapshots {
    /// The snapshot that is being written. It is always completed. Otherwise frequent snapshots
    /// would interrupt each other, and none would be completed.
    current: Option<SnapshotWriter>,
    /// The newest snapshot that arrived in the meantime.
    next: Option<SnapshotSource>,
}

impl Journal {
    /// Writes `snapshot` as background work, which takes no memory for a lazy state. It is ignored unless the
    /// journal has its last entry and no newer snapshot, so it never replaces anything but its own
    /// entries. Fails as [`Self::write`] does.
    #[doc(hidden)]
    pub fn compact(&mut self, snapshot: &SnapshotSource) -> Result<(), WriteError> {
        let last = snapshot.last();
        if last.index <= self.terms.base().index || !self.terms.contains(last) {
            return Ok(());
        }
        self.guarded(|journal| journal.queue_snapshot(snapshot))
    }

    pub(crate) const fn has_pending_snapshot(&self) -> bool {
        self.pending_snapshots.current.is_some() || self.pending_snapshots.next.is_some()
    }

    /// Discards the unfinished snapshots.
    pub(crate) fn cancel_snapshots(&mut self) {
        if let Some(writer) = std::mem::take(&mut self.pending_snapshots).current {
            writer.remove_unfinished(&mut *self.disk);
        }
    }

    /// Whether `snapshot` is large and the journal has its entries.
    pub(crate) fn can_write_in_background(&self, snapshot: &Snapshot) -> bool {
        snapshot.state.len() > self.options.piece_bytes && self.terms.contains(snapshot.last)
    }

    /// Accepts `snapshot` for writing in the background.
    pub(crate) fn queue_snapshot(&mut self, snapshot: &SnapshotSource) -> Result<(), WriteError> {
        self.reset_pace();
        // The entries of a snapshot are committed. The commit index is written now, not when the
        // file is complete.
        if !mutant!("draft-tells-no-commit") {
            let commit = Record::Commit(snapshot.last().index);
            self.push(Kind::Record, &commit)?;
            self.state.apply(&commit);
        }
        let queued = self.pending_snapshots.next.as_ref();
        if queued.is_none_or(|queued| queued.last().index < snapshot.last().index) {
            self.pending_snapshots.next = Some(snapshot.clone());
        }
        Ok(())
    }

    /// Writes the next `bytes` of a snapshot. If all of them are written, gives the file its final
    /// name and returns the last entry.
    pub(crate) fn continue_snapshot(&mut self, bytes: usize) -> Result<Option<LogId>, WriteError> {
        let mut writer = match self.pending_snapshots.current.take() {
            Some(writer) => writer,
            None => match self.pending_snapshots.next.take() {
                Some(next) if next.last().index > self.terms.base().index => {
                    SnapshotWriter::begin(&mut *self.disk, next)?
                }
                _ => return Ok(None),
            },
        };
        if writer.is_written() {
            let last = writer.last();
            writer.finish(&mut *self.disk)?;
            self.mark_snapshot(last)?;
            return Ok(Some(last));
        }
        writer.write_and_sync(&mut *self.disk, bytes.saturating_mul(writer.pace()))?;
        self.pending_snapshots.current = Some(writer);
        Ok(None)
    }
}
