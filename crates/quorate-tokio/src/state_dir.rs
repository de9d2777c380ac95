//! Stores small values in a data directory, one file per value, replaced atomically.

use std::path::Path;
use std::{fmt, io};

use quorate_core::{ClusterId, Disk};
use quorate_storage::{DataDirError, FileDisk};
use quorate_wire::{FrameKind, Versions, decode_frame, encode_frame};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A locked directory with one file per value. After a crash at any moment a file holds the old
/// value or the new one.
///
/// A file is one frame of `quorate-wire`: magic, version, length, checksum, value. All methods
/// block on the disk: call them from a thread for blocking work (`tokio::task::spawn_blocking`).
pub struct StateDir(Box<dyn Disk>);

impl StateDir {
    /// Creates the directory if it is missing, and locks it until this is dropped.
    ///
    /// # Errors
    ///
    /// [`DataDirError::Locked`] if another process uses it, otherwise [`DataDirError::Unusable`].
    pub fn open(path: impl AsRef<Path>) -> Result<Self, DataDirError> {
        Ok(Self::on(Box::new(FileDisk::open(path)?)))
    }

    /// Uses any disk. Nothing else may use it at the same time.
    #[must_use]
    pub fn on(disk: Box<dyn Disk>) -> Self {
        Self(disk)
    }

    /// Reads the value in the file `name`; `None` if there is no such file.
    ///
    /// # Errors
    ///
    /// [`StateFileError::Damaged`] if the file does not hold a valid value. [`StateFileError::Disk`] if the
    /// file cannot be read.
    pub fn read<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>, StateFileError> {
        if !self.0.names()?.iter().any(|known| known == name) {
            return Ok(None);
        }
        let file = self.0.open(name)?;
        let size = file.size()?;
        if size > SIZE_MAX {
            return Err(StateFileError::Damaged { why: "it is far too long".to_owned() });
        }
        let mut bytes = vec![0; size as usize];
        file.read_at(0, &mut bytes)?;
        let damaged = |why: String| StateFileError::Damaged { why };
        let frame = decode_frame(&bytes, ClusterId::NONE, Versions::SUPPORTED);
        let frame = frame.map_err(|error| damaged(error.to_string()))?;
        frame.read().map(Some).map_err(|error| damaged(error.to_string()))
    }

    /// Replaces the value in the file `name` durably: writes and syncs a new file, renames it, and
    /// syncs the directory.
    ///
    /// # Errors
    ///
    /// An error of the file system: after a crash the file may hold the old value or the new one.
    /// `InvalidInput` if the value is above 8 MiB; nothing changes then.
    pub fn write<T: Serialize>(&mut self, name: &str, value: &T) -> io::Result<()> {
        let mut bytes = Vec::new();
        encode_frame(FrameKind::Message, ClusterId::NONE, value, &mut bytes)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        let fresh = format!("{name}.new");
        // A file that an earlier crash left may be longer than the new one.
        match self.0.remove(&fresh) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut file = self.0.open(&fresh)?;
        file.write_at(0, &bytes)?;
        file.sync()?;
        drop(file);
        self.0.rename(&fresh, name)?;
        self.0.sync_names()
    }
}

impl fmt::Debug for StateDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateDir").finish_non_exhaustive()
    }
}

/// Why a value was not read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StateFileError {
    /// The content differs from the written one.
    #[error("the file is damaged: {why}")]
    Damaged {
        /// The kind of damage.
        why: String,
    },
    /// The file cannot be read.
    #[error("the file cannot be read")]
    Disk(#[from] io::Error),
}

/// Larger than any frame, in bytes.
const SIZE_MAX: u64 = 16 << 20;

#[cfg(test)]
mod tests {
    use quorate_core::Rng;
    use quorate_storage::{CrashMode, SimDisk};

    use super::*;

    type Value = (u64, Vec<String>);

    fn value(n: u64) -> Value {
        (n, (0..n % 50).map(|item| format!("item {item}")).collect())
    }

    #[test]
    fn values_are_stored_and_the_directory_is_locked() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("made/anew");
        let mut state = StateDir::open(&path).unwrap();
        assert_eq!(state.read::<Value>("peers").unwrap(), None);
        for n in [49, 3, 0] {
            state.write("peers", &value(n)).unwrap();
            assert_eq!(state.read("peers").unwrap(), Some(value(n)));
        }
        assert!(matches!(StateDir::open(&path), Err(DataDirError::Locked { .. })));
        drop(state);
        assert_eq!(StateDir::open(&path).unwrap().read("peers").unwrap(), Some(value(0)));
    }

    #[test]
    fn t11_a_crash_at_any_moment_leaves_the_old_value_or_the_new_one() {
        for (seed, mode) in (0..400).zip(CrashMode::ALL.into_iter().cycle()) {
            let disk = SimDisk::new();
            let mut rng = Rng::seeded(seed);
            let mut state = StateDir::on(disk.attach());
            let old = value(seed % 40);
            state.write("peers", &value(49)).unwrap();
            state.write("peers", &old).unwrap();
            disk.cut_power_after(rng.below(9));
            let written = state.write("peers", &value(7));
            disk.crash(&mut rng, mode);
            let found = StateDir::on(disk.attach()).read::<Value>("peers").unwrap();
            let new = found == Some(value(7));
            assert!(new || found == Some(old), "seed {seed}: {found:?}");
            assert!(new || written.is_err(), "a completed write is lost");
        }
    }

    #[test]
    fn t11_a_damaged_file_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        let mut state = StateDir::open(directory.path()).unwrap();
        state.write("peers", &value(9)).unwrap();
        let file = directory.path().join("peers");
        let whole = std::fs::read(&file).unwrap();
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            std::fs::write(&file, &bytes).unwrap();
            assert!(
                matches!(state.read::<Value>("peers"), Err(StateFileError::Damaged { .. })),
                "{at}"
            );
            std::fs::write(&file, &whole[..at]).unwrap();
            assert!(
                matches!(state.read::<Value>("peers"), Err(StateFileError::Damaged { .. })),
                "{at}"
            );
        }
        std::fs::write(&file, &whole).unwrap();
        assert_eq!(state.read("peers").unwrap(), Some(value(9)));
    }
}
