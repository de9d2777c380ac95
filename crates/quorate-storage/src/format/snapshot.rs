//! Snapshot files. A file gets its final name only after it is complete and synced.
//!
//! ```text
//!  0  magic    8 bytes
//!  8  version  u32
//! 12  meta     u32  length of the description
//! 16  state    u64  length of the state
//! 24  crc      u32  CRC32C of all of the above, the description and the sums; then four zeros
//! 32  description, then a CRC32C (u32) per MiB of the state, then the state
//! ```

use std::io;

use bytes::Bytes;
use quorate_core::{
    ClusterTime, Configuration, Disk, DiskFile, LogId, Snapshot, SnapshotSource, mutant,
};
use serde::{Deserialize, Serialize};

use crate::error::{OpenError, WriteError, is_full};
use crate::format::codec;
use crate::format::file_names::Name;
use crate::format::frame::{u32_at, u64_at};
use crate::format::segment::read_all;
use crate::format::version::reads;

const MAGIC: [u8; 8] = *b"quorsnap";
const FIXED: usize = 32;
const CHUNK: usize = 1 << 20;

/// A snapshot without its state.
#[derive(Serialize, Deserialize)]
struct Description {
    last: LogId,
    time: ClusterTime,
    configuration: Configuration,
}

/// A snapshot that is being written to its file.
pub(crate) struct SnapshotWriter {
    snapshot: SnapshotSource,
    file: Box<dyn DiskFile>,
    /// The part of the file before the checksums of the state. Its own checksum is filled in at the
    /// end.
    head: Vec<u8>,
    /// The checksums of the state written so far, one per [`CHUNK`].
    sums: Vec<u32>,
    written: usize,
}

/// Writes `snapshot` to its own file. Content and name are durable on return.
pub(crate) fn write(disk: &mut dyn Disk, snapshot: &Snapshot) -> Result<(), WriteError> {
    let mut writer = SnapshotWriter::begin(disk, snapshot.clone().into())?;
    let length = snapshot.state.len();
    let written = writer.write(length).and_then(|()| writer.seal_and_rename(disk));
    writer.sync_name(disk, written)
}

impl SnapshotWriter {
    /// Creates the file under its temporary name.
    pub(crate) fn begin(disk: &mut dyn Disk, snapshot: SnapshotSource) -> Result<Self, WriteError> {
        let description = Description {
            last: snapshot.last(),
            time: snapshot.time(),
            configuration: snapshot.configuration().clone(),
        };
        let mut head = vec![0; FIXED];
        codec::encode_into(&description, &mut head)?;
        let meta = u32::try_from(head.len() - FIXED).map_err(|_| WriteError::Unencodable)?;
        head[..8].copy_from_slice(&MAGIC);
        head[8..12].copy_from_slice(&snapshot.format().to_le_bytes());
        head[12..16].copy_from_slice(&meta.to_le_bytes());
        head[16..24].copy_from_slice(&(snapshot.state_len() as u64).to_le_bytes());
        let file = disk.open(&Name::Unfinished(snapshot.last().index.0).text())?;
        Ok(Self { snapshot, file, head, sums: Vec::new(), written: 0 })
    }

    /// The last entry that the snapshot contains.
    pub(crate) const fn last(&self) -> LogId {
        self.snapshot.last()
    }

    pub(crate) const fn pace(&self) -> usize {
        self.snapshot.pace()
    }

    /// Whether the whole state is written.
    pub(crate) fn is_written(&self) -> bool {
        self.written == self.snapshot.state_len()
    }

    /// Writes and syncs the next `bytes` of the state.
    pub(crate) fn write_and_sync(
        &mut self,
        disk: &mut dyn Disk,
        bytes: usize,
    ) -> Result<(), WriteError> {
        let written = self.write(bytes).and_then(|()| self.file.sync());
        self.remove_if_full(disk, written)
    }

    /// Completes and renames the file after the whole state is written. Content and name are
    /// durable on return.
    pub(crate) fn finish(mut self, disk: &mut dyn Disk) -> Result<(), WriteError> {
        let named = self.seal_and_rename(disk);
        self.sync_name(disk, named)
    }

    fn write(&mut self, bytes: usize) -> io::Result<()> {
        let length = self.snapshot.state_len();
        let state_at = self.head.len() + 4 * length.div_ceil(CHUNK);
        let end = length.min(self.written.saturating_add(bytes));
        while self.written < end {
            let begun = self.written % CHUNK;
            let chunk_end = self.written - begun + CHUNK;
            let piece = &self.snapshot.read(self.written..end.min(chunk_end));
            self.file.write_at((state_at + self.written) as u64, piece)?;
            // A piece that continues a chunk also continues its checksum.
            let sum = if begun > 0 { self.sums.pop().unwrap_or(0) } else { 0 };
            self.sums.push(crc32c::crc32c_append(sum, piece));
            self.written += piece.len();
        }
        Ok(())
    }

    /// Writes the head with all checksums, syncs the file, and gives it its final name.
    fn seal_and_rename(&mut self, disk: &mut dyn Disk) -> io::Result<()> {
        self.head.extend(self.sums.iter().flat_map(|sum| sum.to_le_bytes()));
        let crc = checksum(&self.head);
        self.head[24..28].copy_from_slice(&crc.to_le_bytes());
        self.file.write_at(0, &self.head)?;
        if !mutant!("snapshot-mark-before-file") {
            self.file.sync()?;
        }
        let index = self.last().index.0;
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
            }
            error.into()
        })
    }

    /// Removes the file. A failure is harmless: the next start removes it.
    pub(crate) fn remove_unfinished(&self, disk: &mut dyn Disk) {
        let _ = disk.remove(&Name::Unfinished(self.last().index.0).text());
    }
}

/// Reads the snapshot up to `last`.
pub(crate) fn read(disk: &mut dyn Disk, last: LogId) -> Result<Snapshot, OpenError> {
    let name = Name::Snapshot(last.index.0).text();
    let damaged = || OpenError::SnapshotDamaged { name: name.clone() };
    // `open` would create a missing file.
    if !disk.names()?.contains(&name) {
        return Err(damaged());
    }
    let bytes = read_all(&*disk.open(&name)?)?;
    if bytes.starts_with(&MAGIC)
        && let Some(version) = bytes.get(8..12)
    {
        let version = u32_at(version, 0);
        if !reads(version) {
            return Err(OpenError::UnknownFormat { name, version });
        }
    }
    let snapshot = decode(bytes).ok_or_else(damaged)?;
    if snapshot.last == last { Ok(snapshot) } else { Err(damaged()) }
}

/// The cluster members in the snapshot up to `index`, even if its state is damaged.
pub(crate) fn configuration(disk: &mut dyn Disk, index: u64) -> Option<Configuration> {
    let bytes = read_all(&*disk.open(&Name::Snapshot(index).text()).ok()?).ok()?;
    Some(decode_head(&bytes)?.description.configuration)
}

/// The snapshot up to `index`, with its state up to the first damaged part.
pub(crate) fn read_intact(disk: &mut dyn Disk, index: u64) -> Option<Snapshot> {
    let bytes = read_all(&*disk.open(&Name::Snapshot(index).text()).ok()?).ok()?;
    decode_intact(bytes).map(|(snapshot, _)| snapshot)
}

/// The parts of the file before the state.
struct Decoded<'a> {
    description: Description,
    sums: &'a [u8],
    /// The position of the state in the file, in bytes.
    state_at: usize,
    state_len: usize,
}

fn decode_head(bytes: &[u8]) -> Option<Decoded<'_>> {
    let fixed = bytes.get(..FIXED)?;
    let meta = u32_at(fixed, 12) as usize;
    let state_len = usize::try_from(u64_at(fixed, 16)).ok()?;
    let sums_at = FIXED.checked_add(meta)?;
    let state_at = sums_at.checked_add(state_len.div_ceil(CHUNK).checked_mul(4)?)?;
    let head = bytes.get(..state_at)?;
    if fixed[..8] != MAGIC || checksum(head) != u32_at(fixed, 24) {
        return None;
    }
    let description = codec::decode(&head[FIXED..sums_at])?;
    Some(Decoded { description, sums: &head[sums_at..], state_at, state_len })
}

fn decode(bytes: Vec<u8>) -> Option<Snapshot> {
    decode_intact(bytes).and_then(|(snapshot, is_whole)| is_whole.then_some(snapshot))
}

/// The snapshot with its state up to the first damaged part, and whether that is the whole state.
fn decode_intact(bytes: Vec<u8>) -> Option<(Snapshot, bool)> {
    let Decoded { description, sums, state_at, state_len } = decode_head(&bytes)?;
    let content = &bytes[state_at..bytes.len().min(state_at.checked_add(state_len)?)];
    let summed = content.chunks(CHUNK).zip(sums.chunks_exact(4));
    let intact = summed.take_while(|(chunk, sum)| crc32c::crc32c(chunk) == u32_at(sum, 0));
    let intact = intact.map(|(chunk, _)| chunk.len()).sum::<usize>();
    let Description { last, time, configuration } = description;
    let state = Bytes::from(bytes).slice(state_at..state_at + intact);
    Some((Snapshot { last, time, configuration, state }, intact == state_len))
}

fn checksum(head: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&head[..24]), &head[FIXED..])
}
