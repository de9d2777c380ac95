//! [`Presence`]: notices that a data directory was removed or replaced while it is in use.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use crate::disk::platform::file_id;

/// Open files can still be written and synced after they were deleted, but no later process would find them. So a
/// directory counts as present only while its path leads to the lock file that this process holds.
#[derive(Debug)]
pub(crate) struct Presence {
    lock_path: PathBuf,
    lock_id: (u64, u64),
}

impl Presence {
    pub(super) fn of(lock: &File, lock_path: PathBuf) -> io::Result<Self> {
        Ok(Self { lock_path, lock_id: file_id(&lock.metadata()?) })
    }

    pub(super) fn check(&self) -> io::Result<()> {
        let is_gone = match self.lock_path.metadata() {
            Ok(found) => file_id(&found) != self.lock_id,
            Err(error) => error.kind() == ErrorKind::NotFound,
        };
        if !is_gone {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "{} was removed or moved while the node was running: stop a node before you change its data directory",
            self.lock_path.display()
        )))
    }
}
