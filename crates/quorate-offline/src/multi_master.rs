//! The multi-master data of a backup, on its way to the restored node.
//!
//! That data has a journal in another directory. So that a restore stays atomic, it leaves the data in a file beside the
//! Raft log, and the node merges that file into the journal when it starts.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use quorate_core::Disk;

use crate::backup_format::Backup;

/// The file has the encoded data, followed by its CRC-32C.
const FILE: &str = "merged-backup";

/// Adds encoded multi-master data to `backup`.
pub fn add_to(backup: &mut Backup, data: Bytes) {
    backup.multi_master = Some(data);
}

/// The encoded multi-master data of `backup`.
#[must_use]
pub fn of(backup: &Backup) -> Option<Bytes> {
    backup.multi_master.clone()
}

/// Writes the file, in place of any that an interrupted restore has left.
pub(crate) fn write(disk: &mut dyn Disk, data: Option<&[u8]>) -> io::Result<()> {
    remove(disk)?;
    let Some(data) = data else { return Ok(()) };
    let mut file = disk.open(FILE)?;
    file.write_at(0, data)?;
    file.write_at(data.len() as u64, &crc32c::crc32c(data).to_le_bytes())?;
    file.sync()?;
    disk.sync_names()
}

/// Whether `disk` has the file.
///
/// # Errors
///
/// Those of the disk.
pub fn is_pending(disk: &dyn Disk) -> io::Result<bool> {
    Ok(disk.names()?.iter().any(|name| name == FILE))
}

/// The data in the file.
///
/// # Errors
///
/// Those of the disk, or [`ErrorKind::InvalidData`] if the file is damaged.
pub fn read(disk: &mut dyn Disk) -> io::Result<Vec<u8>> {
    let file = disk.open(FILE)?;
    let mut data = vec![0; usize::try_from(file.size()?).map_err(io::Error::other)?];
    file.read_at(0, &mut data)?;
    let checksum = data.split_off(data.len().saturating_sub(size_of::<u32>()));
    if checksum != crc32c::crc32c(&data).to_le_bytes() {
        let text = format!("the file `{FILE}` is damaged: restore the backup to a new directory");
        return Err(io::Error::new(ErrorKind::InvalidData, text));
    }
    Ok(data)
}

/// Removes the file, if there is one.
///
/// # Errors
///
/// Those of the disk.
pub fn remove(disk: &mut dyn Disk) -> io::Result<()> {
    if is_pending(disk)? {
        disk.remove(FILE)?;
        disk.sync_names()?;
    }
    Ok(())
}
