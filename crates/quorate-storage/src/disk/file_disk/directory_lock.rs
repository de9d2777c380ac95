//! Opens a data directory and takes its lock file, so that only one process uses it at a time.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::file_disk::presence::Presence;
use crate::disk::file_disk::{FileDisk, create_directory, read_write};
use crate::disk::path_error::with_path;
use crate::disk::platform::{self, open_directory, private_directory};

/// Why a data directory cannot be used. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DataDirError {
    /// The directory is in use, by another process or by a node of this process: dropping a node
    /// does not stop it. Stop that node, or choose another directory.
    #[error(
        "data directory {} is locked by another process, or by a node of this process that was not shut \
         down: stop that node, or choose another directory",
        path.display()
    )]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// The file system reported an error. Check that the directory exists, is writable and supports
    /// locks. `source` names the path, and the command that helps if another user owns it.
    #[error("data directory {} cannot be used", path.display())]
    Unusable {
        /// The data directory.
        path: PathBuf,
        /// The error of the file system.
        source: io::Error,
    },
}

impl FileDisk {
    /// Creates the directory if it is missing, and locks it.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Locked`] if another process uses it, otherwise [`DataDirError::Unusable`].
    pub fn open(path: impl AsRef<Path>) -> Result<Self, DataDirError> {
        let path = path.as_ref();
        let unusable = |source| DataDirError::Unusable { path: path.to_owned(), source };
        create_directory(path, &private_directory()).map_err(unusable)?;
        let directory = open_directory(path).map_err(|e| unusable(with_path(e, path, path)))?;
        let lock = path.join(LOCK);
        if !lock.exists() {
            platform::make_new_files_private(path).map_err(unusable)?;
        }
        let lock = read_write(&lock).map_err(|e| unusable(with_path(e, path, &lock)))?;
        quorate_core::descriptors::note(&lock);
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(DataDirError::Locked { path: path.to_owned() });
            }
            Err(TryLockError::Error(source)) => return Err(unusable(source)),
        }
        let lock = DirectoryLock(lock);
        // systemd-tmpfiles deletes old files in `/tmp`, except in a locked directory. Not every system can lock one.
        let _ = directory.try_lock_shared();
        // The program may change its working directory later.
        let path = std::path::absolute(path).map_err(unusable)?;
        let presence = Arc::new(Presence::of(&lock.0, path.join(LOCK)).map_err(unusable)?);
        Ok(Self { path, directory, _lock: lock, presence, freeing: None })
    }

    /// Like [`open`](Self::open), for a predictable path in a shared directory such as `/tmp`, where another user could
    /// have prepared the data.
    ///
    /// # Errors
    ///
    /// Also [`DataDirError::Unusable`] if `path` is a symbolic link, belongs to another user, or is writable by everybody.
    /// On Windows, where this cannot be checked, it always fails.
    pub fn open_own(path: impl AsRef<Path>) -> Result<Self, DataDirError> {
        let path = path.as_ref();
        let unusable = |source| DataDirError::Unusable { path: path.to_owned(), source };
        create_directory(path, &private_directory()).map_err(unusable)?;
        if !platform::is_own_directory(path).map_err(unusable)? {
            return Err(unusable(io::Error::other(
                "it is not a private directory of this user: remove it, or set node.data_dir",
            )));
        }
        Self::open(path)
    }
}

/// The locked file of a data directory.
///
/// Closing the file is not enough: a process that the program starts at this moment has a copy of the open
/// file until its `exec`, and would hold the lock.
#[derive(Debug)]
pub(super) struct DirectoryLock(pub(super) File);

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // After an error, the lock is released with the last copy of the file.
        let _ = self.0.unlock();
    }
}

pub(crate) const LOCK: &str = "lock";
