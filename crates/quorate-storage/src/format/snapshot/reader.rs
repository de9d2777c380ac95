//! Reads a snapshot file in its checksummed pieces.

use std::io::{self, Read};
use std::{fmt, mem};

use bytes::Bytes;
use quorate_core::internal::{StateEnd, detached_state};
use quorate_core::{Configuration, Disk, DiskFile, LogId, Snapshot};

use super::{CHUNK, Description, FIXED, MAGIC, checksum};
use crate::error::OpenError;
use crate::format::codec;
use crate::format::file_names::Name;
use crate::format::frame::{u32_at, u64_at};
use crate::format::version::reads;

/// The state in a snapshot file, as a stream. It yields only bytes that have passed their checksum.
pub struct SnapshotReader {
    name: String,
    file: Box<dyn DiskFile>,
    description: Description,
    /// The checksums of the chunks that are not read yet.
    sums: std::vec::IntoIter<u32>,
    state_len: u64,
    /// The position of the next chunk in the file, and that of the end of the state.
    next: u64,
    end: u64,
    /// The chunk that was read last, and how much of it is consumed.
    chunk: Vec<u8>,
    consumed: usize,
}

/// Reads and checks the snapshot up to `last`. It is detached if its state is larger than `bytes_max`.
pub(crate) fn read(
    disk: &mut dyn Disk,
    last: LogId,
    bytes_max: u64,
) -> Result<Snapshot, OpenError> {
    let mut reader = SnapshotReader::open(disk, last)?;
    let length = reader.state_len;
    if length > bytes_max {
        let mut end = StateEnd::default();
        while reader.read_chunk()? {
            end.extend(&reader.chunk);
        }
        return Ok(reader.with_state(detached_state(length, end.format())));
    }
    let mut state = Vec::with_capacity(usize::try_from(length).unwrap_or_default());
    while reader.read_chunk()? {
        state.extend_from_slice(&reader.chunk);
    }
    Ok(reader.with_state(state.into()))
}

/// The cluster members in the snapshot up to `index`, even if its state is damaged.
pub(crate) fn configuration(disk: &mut dyn Disk, index: u64) -> Option<Configuration> {
    Some(SnapshotReader::open_at(disk, index).ok()?.description.configuration)
}

/// The snapshot up to `index`, with its state up to the first damaged part.
pub(crate) fn read_intact(disk: &mut dyn Disk, index: u64) -> Option<Snapshot> {
    let mut reader = SnapshotReader::open_at(disk, index).ok()?;
    let mut state = Vec::new();
    while matches!(reader.read_chunk(), Ok(true)) {
        state.extend_from_slice(&reader.chunk);
    }
    Some(reader.with_state(state.into()))
}

impl SnapshotReader {
    /// Opens the snapshot up to `last`, and checks its head.
    pub(crate) fn open(disk: &mut dyn Disk, last: LogId) -> Result<Self, OpenError> {
        let reader = Self::open_at(disk, last.index.0)?;
        if reader.description.last == last { Ok(reader) } else { Err(reader.damaged()) }
    }

    fn open_at(disk: &mut dyn Disk, index: u64) -> Result<Self, OpenError> {
        let name = Name::Snapshot(index).text();
        // `open` would create a missing file.
        if !disk.names()?.contains(&name) {
            return Err(OpenError::SnapshotDamaged { name });
        }
        let file = disk.open(&name)?;
        let head = read_head(&*file, &name)?;
        let sums_at = FIXED + u32_at(&head, 12) as usize;
        let Some(description) = codec::decode(&head[FIXED..sums_at]) else {
            return Err(OpenError::SnapshotDamaged { name });
        };
        let sums: Vec<u32> =
            head[sums_at..].as_chunks::<4>().0.iter().map(|sum| u32_at(sum, 0)).collect();
        let state_len = u64_at(&head, 16);
        let next = head.len() as u64;
        Ok(Self {
            name,
            file,
            description,
            sums: sums.into_iter(),
            state_len,
            next,
            end: next + state_len,
            chunk: Vec::new(),
            consumed: 0,
        })
    }

    /// The snapshot that this file holds, detached. Its format is left unknown.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.with_state(detached_state(self.state_len, 2))
    }

    /// A reader that calls `report` with the number of bytes read so far, and their total.
    pub fn reporting(self, report: impl FnMut(u64, u64)) -> impl Read {
        Reporting { reader: self, report }
    }

    fn with_state(&self, state: Bytes) -> Snapshot {
        let Description { last, time, configuration } = &self.description;
        Snapshot { last: *last, time: *time, configuration: configuration.clone(), state }
    }

    /// Replaces `self.chunk` by the next one. Returns `false` at the end of the state.
    fn read_chunk(&mut self) -> Result<bool, OpenError> {
        let mut chunk = mem::take(&mut self.chunk);
        self.consumed = 0;
        let Some(&sum) = self.sums.as_slice().first() else { return Ok(false) };
        chunk.resize((self.end - self.next).min(CHUNK as u64) as usize, 0);
        match self.file.read_at(self.next, &mut chunk) {
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error.into()),
            Ok(()) if crc32c::crc32c(&chunk) == sum => {}
            _ => return Err(self.damaged()),
        }
        self.sums.next();
        self.next += chunk.len() as u64;
        self.chunk = chunk;
        Ok(true)
    }

    fn damaged(&self) -> OpenError {
        OpenError::SnapshotDamaged { name: self.name.clone() }
    }
}

/// The part of the file before the state, after it has passed its checksum.
fn read_head(file: &dyn DiskFile, name: &str) -> Result<Vec<u8>, OpenError> {
    let damaged = || OpenError::SnapshotDamaged { name: name.to_owned() };
    let size = file.size()?;
    let mut head = vec![0; size.min(FIXED as u64) as usize];
    file.read_at(0, &mut head)?;
    if !head.starts_with(&MAGIC) {
        return Err(damaged());
    }
    // A later release may lay out the rest differently.
    let version = u32_at(head.get(8..12).ok_or_else(damaged)?, 0);
    if !reads(version) {
        return Err(OpenError::UnknownFormat { name: name.to_owned(), version });
    }
    if head.len() < FIXED {
        return Err(damaged());
    }
    let sums = u64_at(&head, 16).div_ceil(CHUNK as u64) * 4;
    let length = FIXED as u64 + u64::from(u32_at(&head, 12)) + sums;
    if length > size {
        return Err(damaged());
    }
    head.resize(usize::try_from(length).map_err(|_| damaged())?, 0);
    file.read_at(FIXED as u64, &mut head[FIXED..])?;
    if checksum(&head) == u32_at(&head, 24) { Ok(head) } else { Err(damaged()) }
}

impl Read for SnapshotReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.consumed == self.chunk.len() {
            self.read_chunk().map_err(io::Error::other)?;
        }
        let count = (&self.chunk[self.consumed..]).read(buffer)?;
        self.consumed += count;
        Ok(count)
    }
}

struct Reporting<F> {
    reader: SnapshotReader,
    report: F,
}

impl<F: FnMut(u64, u64)> Read for Reporting<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let SnapshotReader { state_len, next, end, .. } = self.reader;
        (self.report)(state_len - (end - next), state_len);
        self.reader.read(buffer)
    }
}

impl fmt::Debug for SnapshotReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotReader").field("name", &self.name).finish_non_exhaustive()
    }
}
