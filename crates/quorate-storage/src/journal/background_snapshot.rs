//! Writes large snapshots in pieces, in the background.
//!
//! This is safe if the journal has the entries of the snapshot. The entries stay until the snapshot
//! file is complete, so a start finds the same state in either.

use quorate_core::internal::{SnapshotSource, is_detached};
use quorate_core::{LogId, LogIndex, Record, Snapshot, mutant};

use crate::error::WriteError;
use crate::format::frame::Kind;
use crate::format::snapshot::writer::SnapshotWriter;
use crate::journal::Journal;

/// The snapshots that are being written in the background.
#[derive(Default)]
pub(crate) struct PendingSnapshots {
    /// The snapshot that is being written. It is always completed. Otherwise frequent snapshots
    /// would interrupt each other, and none would be completed.
    current: Option<(SnapshotWriter, SnapshotSource)>,
    /// The newest snapshot that arrived in the meantime.
    next: Option<SnapshotSource>,
}

impl Journal {
    pub(crate) const fn has_pending_snapshot(&self) -> bool {
        self.pending_snapshots.current.is_some() || self.pending_snapshots.next.is_some()
    }

    /// Whether a pending snapshot keeps overwritten values in memory until it is written.
    pub(crate) fn has_lazy_snapshot(&self) -> bool {
        let PendingSnapshots { current, next } = &self.pending_snapshots;
        let current = current.iter().map(|(_, snapshot)| snapshot);
        current.chain(next).any(SnapshotSource::is_lazy)
    }

    /// Whether `snapshot` is large and the journal has its entries.
    pub(crate) fn can_write_in_background(&self, snapshot: &Snapshot) -> bool {
        let is_large = snapshot.state.len() > self.options.piece_bytes;
        is_large && !is_detached(snapshot) && self.terms.contains(snapshot.last)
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
            self.discard_received_if_committed();
        }
        let queued = self.pending_snapshots.next.as_ref();
        if queued.is_none_or(|queued| queued.last().index < snapshot.last().index) {
            self.pending_snapshots.next = Some(snapshot.clone());
        }
        Ok(())
    }

    /// Writes the next piece of a snapshot, after the log has `grown` by that many bytes. If all of it is written,
    /// gives the file its final name and returns the last entry.
    pub(crate) fn continue_snapshot(&mut self, grown: usize) -> Result<Option<LogId>, WriteError> {
        let (mut writer, snapshot) = match self.pending_snapshots.current.take() {
            Some(current) => current,
            None => match self.pending_snapshots.next.take() {
                Some(next) if next.last().index > self.terms.base().index => {
                    (SnapshotWriter::for_source(&mut *self.disk, &next)?, next)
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
        let piece = self.options.piece_bytes;
        let bytes = if snapshot.is_lazy() { lazy_piece(grown, piece) } else { grown.max(piece) };
        writer.copy_and_sync(&mut *self.disk, &snapshot, bytes)?;
        self.pending_snapshots.current = Some((writer, snapshot));
        Ok(None)
    }
}

/// Writes `snapshot` as background work, which takes no memory for a lazy state. It is ignored unless the
/// journal has its last entry and no newer snapshot, so it never replaces anything but its own
/// entries. Fails as [`Journal::write`] does.
pub fn compact(journal: &mut Journal, snapshot: &SnapshotSource) -> Result<(), WriteError> {
    let last = snapshot.last();
    if last.index <= journal.terms.base().index || !journal.terms.contains(last) {
        return Ok(());
    }
    journal.guarded(|journal| journal.queue_snapshot(snapshot))
}

/// Whether a snapshot that includes the entry at `index` is written. `None` while that is open, because one is being
/// written or received.
#[must_use]
pub fn has_compacted(journal: &Journal, index: LogIndex) -> Option<bool> {
    let is_written = index <= journal.terms.base().index;
    let is_open = journal.has_pending_snapshot() || journal.received.is_some();
    (is_written || !is_open).then_some(is_written)
}

/// Discards the unfinished snapshots.
pub fn cancel_snapshots(journal: &mut Journal) {
    if let Some((writer, _)) = std::mem::take(&mut journal.pending_snapshots).current {
        writer.remove_unfinished(&mut *journal.disk);
    }
}

/// The size of the next piece of a lazy snapshot. It is written 16 times faster than the log grows, so that few of its
/// values are overwritten meanwhile. After a very large batch that would keep the next one waiting for too long.
fn lazy_piece(grown: usize, piece: usize) -> usize {
    grown.saturating_mul(16).clamp(piece.saturating_mul(8), piece.saturating_mul(64)).max(grown)
}
