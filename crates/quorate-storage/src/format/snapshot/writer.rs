//! Writes a snapshot file in pieces.

use std::io;

use quorate_core::internal::{SnapshotSource, StateEnd, state_bytes_of};
use quorate_core::{Disk, DiskFile, LogId, Snapshot, mutant};

use super::{CHUNK, Description, FIXED, MAGIC, checksum};
use crate::error::{WriteError, is_full};
use crate::format::file_names::Name;
use crate::format::{codec, version};

/// A snapshot that is being written to its file.
pub(crate) struct SnapshotWriter {
    last: LogId,
    /// The length of the whole state, and how much of it is written.
    length: usize,
    written: usize,
    file: Box<dyn DiskFile>,
    /// The part of the file before the checksums of the state. The version and its own checksum are filled in at the
    /// end.
    head: Vec<u8>,
    /// The checksums of the state written so far, one per [`CHUNK`].
    sums: Vec<u32>,
    end: StateEnd,
}

/// Writes `snapshot` to its own file. Content and name are durable on return.
pub(crate) fn write(disk: &mut dyn Disk, snapshot: &SnapshotSource) -> Result<(), WriteError> {
    let mut writer = SnapshotWriter::for_source(disk, snapshot)?;
    let written = writer.copy(snapshot, usize::MAX).and_then(|()| writer.seal_and_rename(disk));
    writer.sync_name(disk, written)
}

impl SnapshotWriter {
    /// Creates the file for `snapshot`, whose state will come from [`copy_and_sync`](Self::copy_and_sync).
    pub(crate) fn for_source(
        disk: &mut dyn Disk,
        snapshot: &SnapshotSource,
    ) -> Result<Self, WriteError> {
        // Its placeholder would replace the real state.
        if snapshot.is_detached() {
            return Err(WriteError::Unencodable);
        }
        Self::begin(disk, &snapshot.detached())
    }

    /// Creates the file for the state that `snapshot` describes, under its temporary name.
    pub(crate) fn begin(disk: &mut dyn Disk, snapshot: &Snapshot) -> Result<Self, WriteError> {
        let Snapshot { last, time, configuration, .. } = snapshot.clone();
        let length = usize::try_from(state_bytes_of(snapshot)).or(Err(WriteError::Unencodable))?;
        let mut head = vec![0; FIXED];
        codec::encode_into(&Description { last, time, configuration }, &mut head)?;
        let meta = u32::try_from(head.len() - FIXED).map_err(|_| WriteError::Unencodable)?;
        head[..8].copy_from_slice(&MAGIC);
        head[12..16].copy_from_slice(&meta.to_le_bytes());
        head[16..24].copy_from_slice(&(length as u64).to_le_bytes());
        let file = disk.open(&Name::Unfinished(last.index.0).text())?;
        let end = StateEnd::default();
        Ok(Self { last, length, written: 0, file, head, sums: Vec::new(), end })
    }

    /// The last entry that the snapshot contains.
    pub(crate) const fn last(&self) -> LogId {
        self.last
    }

    /// How many bytes of the state are written.
    pub(crate) const fn written(&self) -> u64 {
        self.written as u64
    }

    /// Whether the whole state is written.
    pub(crate) const fn is_written(&self) -> bool {
        self.written == self.length
    }

    /// Writes and syncs the next `bytes` of the state of `snapshot`.
    pub(crate) fn copy_and_sync(
        &mut self,
        disk: &mut dyn Disk,
        snapshot: &SnapshotSource,
        bytes: usize,
    ) -> Result<(), WriteError> {
        let written = self.copy(snapshot, bytes).and_then(|()| self.file.sync());
        self.remove_if_full(disk, written)
    }

    /// Writes `piece`, which continues the state. It syncs now and then, so that the last sync is short.
    pub(crate) fn append(&mut self, disk: &mut dyn Disk, piece: &[u8]) -> Result<(), WriteError> {
        let before = self.written;
        let mut written = self.write(piece);
        if before / SYNC_EVERY < self.written / SYNC_EVERY {
            written = written.and_then(|()| self.file.sync());
        }
        self.remove_if_full(disk, written)
    }

    /// Completes and renames the file after the whole state is written. Content and name are
    /// durable on return.
    pub(crate) fn finish(mut self, disk: &mut dyn Disk) -> Result<(), WriteError> {
        let named = self.seal_and_rename(disk);
        self.sync_name(disk, named)
    }

    fn copy(&mut self, snapshot: &SnapshotSource, bytes: usize) -> io::Result<()> {
        let end = self.length.min(self.written.saturating_add(bytes));
        while self.written < end {
            let piece_end = end.min(self.written + self.left_in_chunk());
            self.write(&snapshot.read(self.written..piece_end))?;
        }
        Ok(())
    }

    fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        let state_at = self.head.len() + 4 * self.length.div_ceil(CHUNK);
        self.file.write_at((state_at + self.written) as u64, bytes)?;
        self.end.extend(bytes);
        while !bytes.is_empty() {
            let (piece, rest) = bytes.split_at(bytes.len().min(self.left_in_chunk()));
            // A piece that continues a chunk also continues its checksum.
            let sum = if self.left_in_chunk() < CHUNK { self.sums.pop().unwrap_or(0) } else { 0 };
            self.sums.push(crc32c::crc32c_append(sum, piece));
            self.written += piece.len();
            bytes = rest;
        }
        Ok(())
    }

    const fn left_in_chunk(&self) -> usize {
        CHUNK - self.written % CHUNK
    }

    /// Writes the head with all checksums, syncs the file, and gives it its final name.
    fn seal_and_rename(&mut self, disk: &mut dyn Disk) -> io::Result<()> {
        let version = version::of_state(self.length as u64, self.end.format());
        self.head[8..12].copy_from_slice(&version.to_le_bytes());
        self.head.extend(self.sums.iter().flat_map(|sum| sum.to_le_bytes()));
        let crc = checksum(&self.head);
        self.head[24..28].copy_from_slice(&crc.to_le_bytes());
        self.file.write_at(0, &self.head)?;
        if !mutant!("snapshot-mark-before-file") {
            self.file.sync()?;
        }
        let index = self.last.index.0;
        disk.rename(&Name::Unfinished(index).text(), &Name::Snapshot(index).text())
    }

    /// Makes the final name durable, unless `named` is an error.
    fn sync_name(&self, disk: &mut dyn Disk, named: io::Result<()>) -> Result<(), WriteError> {
        self.remove_if_full(disk, named)?;
        // Even a full disk is a fatal error here: it is unknown which names are durable, and a
        // later sync of the directory would not tell.
        disk.sync_names().map_err(|source| WriteError::Disk { source })
    }

    /// Removes the file if the disk is too full for the rest of it.
    fn remove_if_full(
        &self,
        disk: &mut dyn Disk,
        written: io::Result<()>,
    ) -> Result<(), WriteError> {
        written.map_err(|error| {
            if is_full(&error) {
                self.remove_unfinished(disk);
                // The log needs that space now.
                disk.await_room();
            }
            error.into()
        })
    }

    /// Removes the file. A failure is harmless: the next start removes it.
    pub(crate) fn remove_unfinished(&self, disk: &mut dyn Disk) {
        let _ = disk.remove(&Name::Unfinished(self.last.index.0).text());
    }
}

/// [`SnapshotWriter::append`] syncs after this many bytes.
const SYNC_EVERY: usize = 4 << 20;
