//! Segment files of the journal: a head with a checkpoint, then frames, then unused bytes.
//!
//! ```text
//!  0  magic       8 bytes
//!  8  version     u32
//! 12  length      u32  of the checkpoint
//! 16  generation  u64
//! 24  previous    u64  generation of the segment before it; 0 if there is none
//! 32  base        u64  counter of the first frame
//! 40  durable     u64  frames before this counter were durable when the segment got its name
//! 48  crc         u32  CRC32C of all of the above and the checkpoint, then four zeros
//! 56  checkpoint, padded with zeros to 8
//! ```

use std::io;

use quorate_core::{Disk, DiskFile, LogIndex};

use crate::error::{WriteError, is_full};
use crate::format::checkpoint::Checkpoint;
use crate::format::codec;
use crate::format::file_names::Name;
use crate::format::frame::{padded, u32_at, u64_at};
use crate::format::version::reads;

const MAGIC: [u8; 8] = *b"quorjrnl";
const FIXED: usize = 56;
const CRC: usize = 48;
/// How many zeros are written at a time, in bytes.
const CHUNK: usize = 256 << 10;

#[derive(Debug)]
pub(crate) struct Head {
    /// At least the format of every record in this segment and before it. An older release then
    /// refuses the journal as an unknown format instead of mistaking it for a damaged one.
    pub(crate) version: u32,
    pub(crate) generation: u64,
    pub(crate) previous: u64,
    pub(crate) base: u64,
    pub(crate) durable: u64,
    pub(crate) checkpoint: Checkpoint,
}

/// Why a head cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BadHead {
    Damaged,
    Version(u32),
}

impl Head {
    /// The `previous` generation of a segment that has no predecessor. Generations count from 1.
    pub(crate) const NO_PREVIOUS: u64 = 0;

    /// The encoded head; the first frame follows it.
    pub(crate) fn encode(&self) -> Result<Vec<u8>, WriteError> {
        let mut bytes = vec![0; FIXED];
        codec::encode_into(&self.checkpoint, &mut bytes)?;
        let length = u32::try_from(bytes.len() - FIXED).map_err(|_| WriteError::Unencodable)?;
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8..12].copy_from_slice(&self.version.to_le_bytes());
        bytes[12..16].copy_from_slice(&length.to_le_bytes());
        let numbers = [self.generation, self.previous, self.base, self.durable];
        for (at, number) in (16..CRC).step_by(8).zip(numbers) {
            bytes[at..at + 8].copy_from_slice(&number.to_le_bytes());
        }
        let crc = checksum(&bytes);
        bytes[CRC..CRC + 4].copy_from_slice(&crc.to_le_bytes());
        bytes.resize(padded(bytes.len()), 0);
        Ok(bytes)
    }

    /// The head of a segment, and the position of its first frame.
    pub(crate) fn decode(bytes: &[u8]) -> Result<(Self, usize), BadHead> {
        let fixed = bytes.get(..FIXED).ok_or(BadHead::Damaged)?;
        if fixed[..8] != MAGIC {
            return Err(BadHead::Damaged);
        }
        let length = u32_at(fixed, 12) as usize;
        let end = FIXED.checked_add(length).ok_or(BadHead::Damaged)?;
        let covered = bytes.get(..end).ok_or(BadHead::Damaged)?;
        // The version is used before the checksum is checked, because a later release may place its
        // checksum elsewhere.
        let version = u32_at(fixed, 8);
        if !reads(version) {
            return Err(BadHead::Version(version));
        }
        if checksum(covered) != u32_at(fixed, CRC) {
            return Err(BadHead::Damaged);
        }
        let checkpoint = codec::decode(&covered[FIXED..]).ok_or(BadHead::Damaged)?;
        let head = Self {
            version,
            generation: u64_at(fixed, 16),
            previous: u64_at(fixed, 24),
            base: u64_at(fixed, 32),
            durable: u64_at(fixed, 40),
            checkpoint,
        };
        Ok((head, padded(end)))
    }
}

fn checksum(head: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&head[..CRC]), &head[FIXED..])
}

/// A segment that is complete and takes no more frames.
#[derive(Debug)]
pub(crate) struct Sealed {
    pub(crate) generation: u64,
    /// The highest index ever written to it, even if that entry was truncated later.
    pub(crate) highest: LogIndex,
    /// Its size in bytes.
    pub(crate) capacity: u64,
}

/// The segment that is being written.
pub(crate) struct Tail {
    pub(crate) sealed: Sealed,
    pub(crate) file: Box<dyn DiskFile>,
    /// The position of the next frame, in bytes.
    pub(crate) offset: u64,
}

/// Creates the file `name` with the head of a segment that holds no frames yet. Its content is durable on
/// return, its name is not. If the disk is full, nothing is left of the file.
pub(crate) fn create_first(
    disk: &mut dyn Disk,
    head: &Head,
    spare: u64,
    name: &str,
) -> io::Result<()> {
    let content = head.encode().map_err(io::Error::other)?;
    let unfinished = Name::Spare(spare).text();
    let create = |disk: &mut dyn Disk| {
        let mut file = disk.open(&unfinished)?;
        file.write_at(0, &content)?;
        file.sync()?;
        disk.rename(&unfinished, name)
    };
    create(disk).inspect_err(|error| {
        if is_full(error) {
            // A failure is harmless: the next start removes the file.
            let _ = disk.remove(&unfinished);
        }
    })
}

/// Creates a file full of zeros. Its content is durable on return, its name is not. If the disk is
/// full, the file is removed.
pub(crate) fn create(disk: &mut dyn Disk, name: &str, size: u64) -> io::Result<Box<dyn DiskFile>> {
    let create = |disk: &mut dyn Disk| {
        let mut file = disk.open(name)?;
        fill(&mut *file, 0, size)?;
        file.sync()?;
        Ok(file)
    };
    create(disk).inspect_err(|error| {
        if is_full(error) {
            // A failure is harmless: the next start removes the file.
            let _ = disk.remove(name);
        }
    })
}

/// Writes zeros from position `from` up to `to`.
pub(crate) fn fill(file: &mut dyn DiskFile, from: u64, to: u64) -> io::Result<()> {
    let zeros = vec![0; CHUNK.min(usize::try_from(to.saturating_sub(from)).unwrap_or(CHUNK))];
    let mut at = from;
    while at < to {
        let length = zeros.len().min(usize::try_from(to - at).unwrap_or(CHUNK));
        file.write_at(at, &zeros[..length])?;
        at += length as u64;
    }
    Ok(())
}

/// The bytes of a segment's head; fewer if the file is too short.
pub(crate) fn read_head(file: &dyn DiskFile) -> io::Result<Vec<u8>> {
    let size = file.size()?;
    let mut bytes = vec![0; FIXED.min(usize::try_from(size).unwrap_or(FIXED))];
    file.read_at(0, &mut bytes)?;
    if bytes.len() == FIXED {
        let end = (FIXED as u64 + u64::from(u32_at(&bytes, 12))).min(size);
        bytes.resize(usize::try_from(end).map_err(|_| io::ErrorKind::FileTooLarge)?, 0);
        file.read_at(FIXED as u64, &mut bytes[FIXED..])?;
    }
    Ok(bytes)
}

/// The whole content of a file.
pub(crate) fn read_all(file: &dyn DiskFile) -> io::Result<Vec<u8>> {
    let size = usize::try_from(file.size()?).map_err(|_| io::ErrorKind::FileTooLarge)?;
    let mut bytes = vec![0; size];
    file.read_at(0, &mut bytes)?;
    Ok(bytes)
}
