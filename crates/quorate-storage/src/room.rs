//! [`Room`]: the free space that a journal needs, because a node stops when it cannot write.

use std::io;
use std::path::Path;

use crate::disk::file_disk::freeing::unfreed_bytes;
use crate::disk::platform;
use crate::journal::put_aside::ASIDE;

/// The free space on the disk of a journal.
#[derive(Debug, Clone, Copy)]
pub struct Room {
    /// The device number and the size of the file system; `None` on Windows.
    pub disk: Option<(u64, u64)>,
    /// The bytes that must stay free for the journal.
    pub needed: u64,
    available: u64,
}

impl Room {
    /// Measures the journal in `directory`, whose snapshots and entries may reach `content_max` bytes.
    /// `docs/operations/deploy.md` names the space to provide.
    pub fn measure(directory: &Path, content_max: u64, segment_bytes: u64) -> io::Result<Self> {
        let used = journal_bytes(directory)? + unfreed_bytes();
        Ok(Self {
            disk: platform::identity(directory)?,
            needed: peak_bytes(content_max, segment_bytes).saturating_sub(used),
            available: platform::available_bytes(directory)?,
        })
    }

    /// Whether the disk lacks this room. That doesn't change as the log grows and is compacted.
    #[must_use]
    pub const fn is_lacking(&self) -> bool {
        self.available <= self.needed
    }
}

fn peak_bytes(content_max: u64, segment_bytes: u64) -> u64 {
    content_max.saturating_add(segment_bytes.saturating_mul(EXTRA_SEGMENTS)).max(PEAK_MIN)
}

/// A journal that was put aside is left out, because the node never reuses its space.
fn journal_bytes(directory: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for file in std::fs::read_dir(directory)? {
        let file = file?;
        if !file.file_name().to_string_lossy().starts_with(ASIDE) {
            // A file may be gone since the list was made.
            bytes += file.metadata().map_or(0, |file| file.len());
        }
    }
    Ok(bytes)
}

/// The partly used segment at each end of the log, two spare ones, and one for the writes during a snapshot.
const EXTRA_SEGMENTS: u64 = 5;

/// Leaves an operator some time, even if the state is tiny.
const PEAK_MIN: u64 = 200_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    #[test]
    fn even_a_tiny_state_gets_200_mb() {
        assert_eq!(peak_bytes(900 * MB, 10 * MB), 950 * MB);
        assert_eq!(peak_bytes(MB, 10 * MB), 200 * MB);
    }

    #[test]
    fn a_journal_that_was_put_aside_is_no_room_for_the_new_one() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["snapshot", "segment", "aside-0000000000000002-segment"] {
            std::fs::File::create(directory.path().join(name)).unwrap().set_len(MB).unwrap();
        }
        assert_eq!(journal_bytes(directory.path()).unwrap(), 2 * MB);
    }
}
