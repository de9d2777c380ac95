//! Detects a disk that is almost full, because a node stops when it cannot write.

use std::io;
use std::path::Path;

/// Whether a data directory lacks the room for another copy of its files, which the next snapshot may need, and
/// for 100 MB of new entries. `docs/operations/deploy.md` names the space to provide.
pub fn is_almost_full(directory: &Path) -> io::Result<bool> {
    let available = crate::disk::platform::available_bytes(directory)?;
    let mut used = 0_u64;
    for file in std::fs::read_dir(directory)? {
        // A file may be gone since the list was made.
        used += file?.metadata().map_or(0, |file| file.len());
    }
    Ok(available < used.saturating_add(ENTRIES))
}

const ENTRIES: u64 = 100_000_000;
