//! Files of rolled-back entries: entries that a new leader removed from the log. A file gets its
//! final name only after it is complete and synced.
//!
//! ```text
//!  0  magic    8 bytes
//!  8  version  u32
//! 12  crc      u32  CRC32C of all of the above and of the content
//! 16  content
//! ```

use std::io;

use quorate_core::{Disk, LogId, RolledBackEntries};

use crate::error::{WriteError, is_full};
use crate::format::codec;
use crate::format::file_names::Name;
use crate::format::frame::u32_at;
use crate::format::segment::read_all;

const MAGIC: [u8; 8] = *b"quorrjct";
const VERSION: u32 = 1;
const FIXED: usize = 16;

/// Writes `rejected` to its own file. Content and name are durable on return. If the file exists
/// already, it stays: the log dropped the same entries again after a crash, and the file may hold
/// even more of them.
pub(crate) fn write(disk: &mut dyn Disk, rejected: &RolledBackEntries) -> Result<(), WriteError> {
    let name = Name::Rejected(rejected.at).text();
    if disk.names().map_err(|source| WriteError::Disk { source })?.contains(&name) {
        return Ok(());
    }
    let mut bytes = vec![0; FIXED];
    codec::encode_into(rejected, &mut bytes)?;
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
    let crc = checksum(&bytes);
    bytes[12..16].copy_from_slice(&crc.to_le_bytes());
    let unfinished = Name::Rejecting(rejected.at).text();
    if let Err(error) = write_and_rename(disk, &bytes, &unfinished, &name) {
        if is_full(&error) {
            // A failure is harmless: the next start removes the file.
            let _ = disk.remove(&unfinished);
        }
        return Err(error.into());
    }
    // Even a full disk is a fatal error here, as it is for snapshots.
    disk.sync_names().map_err(|source| WriteError::Disk { source })
}

fn write_and_rename(disk: &mut dyn Disk, bytes: &[u8], from: &str, to: &str) -> io::Result<()> {
    let mut file = disk.open(from)?;
    file.write_at(0, bytes)?;
    file.sync()?;
    disk.rename(from, to)
}

/// Removes the file of the rolled-back entries `at`, if there is one.
pub(crate) fn remove(disk: &mut dyn Disk, at: LogId) -> io::Result<()> {
    match disk.remove(&Name::Rejected(at).text()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(()) => disk.sync_names(),
    }
}

/// The rolled-back entries in the file `at`; `None` if it is damaged or has another version.
pub(crate) fn read(disk: &mut dyn Disk, at: LogId) -> io::Result<Option<RolledBackEntries>> {
    let bytes = read_all(&*disk.open(&Name::Rejected(at).text())?)?;
    Ok(decode(&bytes).filter(|rejected| rejected.at == at))
}

fn decode(bytes: &[u8]) -> Option<RolledBackEntries> {
    let head = bytes.get(..FIXED)?;
    let sound = head[..8] == MAGIC && u32_at(head, 8) == VERSION;
    if sound && checksum(bytes) == u32_at(head, 12) { codec::decode(&bytes[FIXED..]) } else { None }
}

fn checksum(bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[..12]), &bytes[FIXED..])
}
