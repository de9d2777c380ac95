//! Writes a leader's large snapshot to its file while it arrives.
//!
//! The file has a temporary name until the record of the detached snapshot installs it. A crash before that leaves the
//! journal as it was, and the next start removes the file.

use quorate_core::internal::{SnapshotPiece, SnapshotSource, state_bytes_of};
use quorate_core::{LogId, LogIndex, Snapshot};

use crate::error::{OpenError, WriteError};
use crate::format::snapshot::reader::SnapshotReader;
use crate::format::snapshot::writer::SnapshotWriter;
use crate::journal::Journal;

impl Journal {
    /// Completes the file with the state of the detached `snapshot`.
    pub(super) fn finish_received(&mut self, snapshot: &Snapshot) -> Result<(), WriteError> {
        let writer = self.take_received(snapshot.last, state_bytes_of(snapshot))?;
        if !writer.is_written() {
            return Err(WriteError::Unencodable);
        }
        writer.finish(&mut *self.disk)
    }

    /// Frees the space of a transfer that was given up, because the log has reached its end by other means.
    pub(super) fn discard_received_if_committed(&mut self) {
        self.discard_received_up_to(self.state.commit.min(self.terms.tip()));
    }

    pub(super) fn discard_received_up_to(&mut self, index: LogIndex) {
        if let Some(writer) = self.received.take_if(|writer| writer.last().index <= index) {
            writer.remove_unfinished(&mut *self.disk);
        }
    }

    /// The file that has exactly `bytes` of the snapshot up to `last`.
    fn take_received(&mut self, last: LogId, bytes: u64) -> Result<SnapshotWriter, WriteError> {
        let fits = |writer: &mut SnapshotWriter| writer.last() == last && writer.written() == bytes;
        self.received.take_if(fits).ok_or(WriteError::Unencodable)
    }
}

/// Writes the next piece of a snapshot. Once all are written, [`Journal::write`] accepts the detached snapshot.
///
/// # Errors
///
/// As [`Journal::write`]. The earlier pieces are discarded then.
pub fn receive_piece(journal: &mut Journal, piece: &SnapshotPiece) -> Result<(), WriteError> {
    journal.guarded(|journal| {
        if piece.offset == 0 {
            journal.discard_received_up_to(LogIndex(u64::MAX));
            // The received snapshot will replace everything else, and may need its space.
            journal.sync_guarded()?;
            journal.make_room()?;
            journal.received = Some(SnapshotWriter::begin(&mut *journal.disk, &piece.of)?);
        }
        let mut writer = journal.take_received(piece.of.last, piece.offset)?;
        writer.append(&mut *journal.disk, &piece.data)?;
        journal.received = Some(writer);
        Ok(())
    })
}

/// Writes all pieces of `snapshot`. Fails as [`receive_piece`] does.
pub fn receive_whole(journal: &mut Journal, snapshot: &SnapshotSource) -> Result<(), WriteError> {
    let of = snapshot.detached();
    let length = snapshot.state_len();
    for start in (0..length).step_by(journal.options.piece_bytes) {
        let data = snapshot.read(start..length.min(start + journal.options.piece_bytes));
        receive_piece(journal, &SnapshotPiece { of: of.clone(), offset: start as u64, data })?;
    }
    Ok(())
}

/// Opens the file of the newest snapshot, which ends with `last`.
///
/// # Errors
///
/// The file is damaged or was replaced, or the disk has failed.
pub fn open_snapshot(journal: &mut Journal, last: LogId) -> Result<SnapshotReader, OpenError> {
    SnapshotReader::open(&mut *journal.disk, last)
}
