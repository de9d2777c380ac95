//! Notices a disk that will soon be full: a node stops when it cannot write.

use std::io;
use std::path::Path;

/// Whether a data directory lacks the room for another copy of its files, which the next snapshot may need, and
/// for 100 MB of new entries. `docs/operations/deploy.md` names the space to provide.
///
/// # Errors
///
/// Those of the file system.
pub fn is_almost_full(directory: &Path) -> io::Result<bool> {
    let disk = rustix::fs::statvfs(directory)?;
    let mut used = 0_u64;
    for file in std::fs::read_dir(directory)? {
        // A file may be gone since the list was made.
        used += file?.metadata().map_or(0, |file| file.len());
    }
    // Some file systems do not count their inodes, and report a total of zero.
    let has_inodes = disk.f_files == 0 || disk.f_favail > INODES_MIN;
    Ok(!has_inodes || disk.f_bavail.saturating_mul(disk.f_frsize) < used.saturating_add(ENTRIES))
}

const ENTRIES: u64 = 100_000_000;

/// A node creates a few files at a time.
const INODES_MIN: u64 = 16;
