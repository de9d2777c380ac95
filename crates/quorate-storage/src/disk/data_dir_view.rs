//! Read-only access to a data directory, for inspection tools.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use quorate_core::{Disk, DiskFile};

use crate::disk::file_disk::directory_lock::{DataDirError, LOCK};
use crate::disk::file_disk::{RealFile, names, path_of};
use crate::disk::path_error::with_path;
use crate::format::file_names::Name;

/// A [`Disk`] that only reads, even while a running node has locked the data directory. All changes
/// fail with `PermissionDenied`.
#[derive(Debug)]
pub struct DataDirView(PathBuf);

impl DataDirView {
    /// Opens the data directory `path`, which must exist.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Unusable`] if it is missing or cannot be read.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, DataDirError> {
        let path = path.as_ref().to_owned();
        match fs::read_dir(&path) {
            Ok(_) => Ok(Self(path)),
            Err(source) => {
                let source = with_path(source, &path, &path);
                Err(DataDirError::Unusable { path, source })
            }
        }
    }

    /// Whether the directory contains a journal, or an unfinished one of a backup.
    pub fn has_journal(&self) -> io::Result<bool> {
        // While a journal is being put aside, there is only the first segment of the new one.
        let is_one = |name: &String| {
            let name = Name::parse(name);
            matches!(name, Some(Name::Segment(_) | Name::Fresh(_) | Name::Restoring(_)))
        };
        Ok(names(&self.0)?.iter().any(is_one))
    }

    /// Whether a process has locked the data directory. Takes the lock for a moment to find out.
    pub fn is_in_use(&self) -> io::Result<bool> {
        let lock = match File::open(self.0.join(LOCK)) {
            Ok(lock) => lock,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(error),
        };
        match lock.try_lock_shared() {
            Ok(()) => Ok(false),
            Err(TryLockError::WouldBlock) => Ok(true),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

impl Disk for DataDirView {
    fn names(&self) -> io::Result<Vec<String>> {
        names(&self.0)
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let path = path_of(&self.0, name)?;
        let file = File::open(&path).map_err(|error| with_path(error, &self.0, &path))?;
        Ok(Box::new(RealFile { file, directory: self.0.clone(), presence: None }))
    }

    fn rename(&mut self, _from: &str, _to: &str) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn remove(&mut self, _name: &str) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn sync_names(&mut self) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }
}
