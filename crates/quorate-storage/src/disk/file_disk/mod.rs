//! A data directory in the file system, locked by one process.

mod descriptor_shortage;
pub(crate) mod directory_lock;
pub(crate) mod freeing;
mod presence;

use std::fs::{self, DirBuilder, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_core::{Disk, DiskFile};

use crate::disk::file_disk::descriptor_shortage::with_descriptor;
use crate::disk::file_disk::directory_lock::{DirectoryLock, LOCK};
use crate::disk::file_disk::freeing::Freeing;
use crate::disk::file_disk::presence::Presence;
use crate::disk::path_error::with_path;
use crate::disk::platform::{self, FileExt as _, open_directory, private_file};

/// A [`Disk`] in a directory of its own, which stays locked until this is dropped.
///
/// The lock is an advisory lock of the operating system on the file `lock`. It is released when the
/// process exits, even after a crash. Network file systems may ignore it.
///
/// If the process runs out of file descriptors, a call that needs one waits for up to a minute.
#[derive(Debug)]
pub struct FileDisk {
    path: PathBuf,
    directory: File,
    _lock: DirectoryLock,
    presence: Arc<Presence>,
    freeing: Option<Freeing>,
}

impl FileDisk {
    /// The path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn path_of(&self, name: &str) -> io::Result<PathBuf> {
        path_of(&self.path, name)
    }

    /// Runs `act` on the file `name`. An error names the path.
    fn on<T>(&self, name: &str, act: impl Fn(&Path) -> io::Result<T>) -> io::Result<T> {
        let path = self.path_of(name)?;
        self.presence.check()?;
        with_descriptor(|| act(&path)).map_err(|error| with_path(error, &self.path, &path))
    }
}

/// The path of the file `name` in `directory`.
pub(crate) fn path_of(directory: &Path, name: &str) -> io::Result<PathBuf> {
    let plain = !name.is_empty() && name != LOCK && !name.contains(['/', '\\', '\0']);
    if !plain || name.starts_with('.') {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    Ok(directory.join(name))
}

/// The names of the files in `directory`, sorted.
pub(crate) fn names(directory: &Path) -> io::Result<Vec<String>> {
    list(directory).map_err(|error| with_path(error, directory, directory))
}

fn list(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for item in with_descriptor(|| fs::read_dir(directory))? {
        let item = item?;
        // The journal uses UTF-8 names only.
        if let Ok(name) = item.file_name().into_string()
            && name != LOCK
            && item.file_type()?.is_file()
        {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

impl Disk for FileDisk {
    fn names(&self) -> io::Result<Vec<String>> {
        names(&self.path)
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let file = self.on(name, read_write)?;
        let presence = Some(Arc::clone(&self.presence));
        Ok(Box::new(RealFile { file, directory: self.path.clone(), presence }))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let to = self.path_of(to)?;
        self.on(from, |from| fs::rename(from, &to))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        let Some(file) = self.on(name, platform::remove_file)? else { return Ok(()) };
        self.freeing.get_or_insert_with(Freeing::start).free(file);
        Ok(())
    }

    fn await_room(&mut self) {
        if let Some(freeing) = self.freeing.take() {
            freeing.finish();
        }
    }

    fn sync_names(&mut self) -> io::Result<()> {
        self.directory.sync_all().map_err(|error| with_path(error, &self.path, &self.path))
    }
}

pub(crate) struct RealFile {
    pub(crate) file: File,
    /// Named in errors. The file itself may have been renamed since it was opened.
    pub(crate) directory: PathBuf,
    /// `None` if the file is only read.
    pub(crate) presence: Option<Arc<Presence>>,
}

impl RealFile {
    fn named<T>(&self, result: io::Result<T>) -> io::Result<T> {
        result.map_err(|error| with_path(error, &self.directory, &self.directory))
    }
}

impl DiskFile for RealFile {
    fn size(&self) -> io::Result<u64> {
        self.named(self.file.metadata()).map(|file| file.len())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.named(self.file.read_exact_at(buffer, offset))
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.named(self.file.write_all_at(bytes, offset))
    }

    fn sync(&mut self) -> io::Result<()> {
        self.named(self.file.sync_data())?;
        self.presence.as_deref().map_or(Ok(()), Presence::check)
    }
}

fn read_write(path: &Path) -> io::Result<File> {
    private_file().read(true).write(true).create(true).truncate(false).open(path)
}

/// Creates `path` with `builder`, and its parents as any other directory: the node may run as another user than the
/// command that restores its data. Makes each name durable. Otherwise a power failure could remove the directory, and
/// with it the promises of a voter.
fn create_directory(path: &Path, builder: &DirBuilder) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
        None => return Err(io::ErrorKind::InvalidInput.into()),
    };
    create_directory(parent, &DirBuilder::new())?;
    create_in(parent, path, builder).map_err(|error| with_path(error, path, path))
}

fn create_in(parent: &Path, path: &Path, builder: &DirBuilder) -> io::Result<()> {
    match builder.create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    #[cfg(all(target_os = "linux", target_pointer_width = "64"))]
    platform::forbid_copy_on_write(path)?;
    open_directory(parent)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn only_the_data_directory_itself_is_private() {
        use std::os::unix::fs::PermissionsExt as _;
        let directory = tempfile::tempdir().unwrap();
        let parent = directory.path().join("quorate");
        FileDisk::open(parent.join("data")).unwrap();
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        let usual = directory.path().join("usual");
        fs::create_dir(&usual).unwrap();
        assert_eq!((mode(&parent), mode(&parent.join("data"))), (mode(&usual), 0o700));
    }

    #[cfg(unix)]
    #[test]
    fn nothing_is_acknowledged_once_the_directory_is_gone_or_replaced() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("data");
        let remove: fn(&Path) = |path| fs::remove_dir_all(path).unwrap();
        let replace: fn(&Path) = |path| {
            fs::rename(path, path.with_extension("before")).unwrap();
            FileDisk::open(path).unwrap();
        };
        for interfere in [remove, replace] {
            let mut disk = FileDisk::open(&path).unwrap();
            let mut file = disk.open("journal").unwrap();
            file.sync().unwrap();
            interfere(&path);
            assert!(file.sync().unwrap_err().to_string().contains("removed or moved"));
            assert!(disk.open("snapshot").is_err() && !path.join("snapshot").exists());
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_cleaner_of_temporary_files_finds_the_directory_in_use() {
        let directory = tempfile::tempdir().unwrap();
        let _disk = FileDisk::open(directory.path()).unwrap();
        assert!(File::open(directory.path()).unwrap().try_lock().is_err());
    }

    #[test]
    fn a_copy_of_the_open_file_does_not_hold_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let disk = FileDisk::open(directory.path()).unwrap();
        let copy = disk._lock.0.try_clone().unwrap();
        drop(disk);
        FileDisk::open(directory.path()).unwrap();
        drop(copy);
    }
}
