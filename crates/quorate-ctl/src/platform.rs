//! The file operations of `quoratectl` that differ between operating systems.

#[cfg(unix)]
pub(crate) use unix::{
    bytes_freed_by_deleting, create_private_dir, disk_of, new_file, other_owner, print_durably,
    prints_to_file, private_file,
};
#[cfg(windows)]
pub(crate) use windows::{
    bytes_freed_by_deleting, create_private_dir, disk_of, new_file, other_owner, print_durably,
    prints_to_file, private_file,
};

/// A file system, with its size and its free space in bytes.
pub(crate) struct Disk {
    pub(crate) device: u64,
    pub(crate) size: u64,
    pub(crate) free: u64,
}

#[cfg(unix)]
mod unix {
    use std::fs::{DirBuilder, File, Metadata, OpenOptions};
    use std::io::{self, ErrorKind};
    use std::os::fd::AsFd as _;
    use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
    use std::path::Path;

    use super::Disk;

    /// `None` for a file system without a size, as some mounts of object stores are.
    pub(crate) fn disk_of(directory: &Path) -> io::Result<Option<Disk>> {
        let disk = rustix::fs::statvfs(directory)?;
        let device = directory.metadata()?.dev();
        let size = disk.f_blocks.saturating_mul(disk.f_frsize);
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        Ok((size > 0).then_some(Disk { device, size, free }))
    }

    /// Nothing for a file that has another name too, or is gone.
    pub(crate) fn bytes_freed_by_deleting(file: &Path) -> u64 {
        match file.metadata() {
            Ok(file) if file.nlink() == 1 => file.len(),
            _ => 0,
        }
    }

    /// Writes to standard output, which may be a pipe or a file.
    pub(crate) fn print_durably(print: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
        let mut stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        print(&mut stdout)?;
        match stdout.sync_all() {
            // A pipe cannot be synced. Each system reports that with another error.
            Err(error) if error.kind() == ErrorKind::InvalidInput => Ok(()),
            Err(_) if cfg!(target_os = "macos") && !stdout.metadata()?.is_file() => Ok(()),
            synced => synced,
        }
    }

    /// Whether standard output is a regular file.
    pub(crate) fn prints_to_file() -> bool {
        let stdout = io::stdout().as_fd().try_clone_to_owned().map(File::from);
        stdout.and_then(|file| file.metadata()).is_ok_and(|file| file.is_file())
    }

    /// Options for a file that only its owner can read.
    pub(crate) fn private_file() -> io::Result<OpenOptions> {
        let mut options = OpenOptions::new();
        options.mode(0o600);
        Ok(options)
    }

    /// Creates a file with these permissions. Fails if it exists.
    pub(crate) fn new_file(path: &Path, mode: u32) -> io::Result<File> {
        OpenOptions::new().write(true).create_new(true).mode(mode).open(path)
    }

    /// Creates a directory that only its owner can enter. Fails if it exists.
    pub(crate) fn create_private_dir(path: &Path) -> io::Result<()> {
        DirBuilder::new().mode(0o700).create(path)
    }

    /// The owner of a file and the user of this process, if they differ.
    pub(crate) fn other_owner(file: &Metadata) -> Option<(u32, u32)> {
        let owner = file.uid();
        let me = rustix::process::geteuid().as_raw();
        (owner != me).then_some((owner, me))
    }
}

#[cfg(windows)]
mod windows {
    use std::fs::{File, Metadata, OpenOptions};
    use std::io::{self, ErrorKind};
    use std::os::windows::io::AsHandle as _;
    use std::path::Path;

    use super::Disk;

    /// No backup goes to a file here, because of [`private_file`].
    #[expect(clippy::unnecessary_wraps, reason = "one signature for all systems")]
    pub(crate) const fn disk_of(_: &Path) -> io::Result<Option<Disk>> {
        Ok(None)
    }

    pub(crate) const fn bytes_freed_by_deleting(_: &Path) -> u64 {
        0
    }

    /// Writes to standard output. For a pipe, the sync waits until the reader has read everything.
    pub(crate) fn print_durably(print: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
        let mut stdout = File::from(io::stdout().as_handle().try_clone_to_owned()?);
        print(&mut stdout)?;
        stdout.sync_all()
    }

    pub(crate) fn prints_to_file() -> bool {
        let stdout = io::stdout().as_handle().try_clone_to_owned().map(File::from);
        stdout.and_then(|file| file.metadata()).is_ok_and(|file| file.is_file())
    }

    /// Always fails, because a new file would get the permissions of its directory.
    pub(crate) fn private_file() -> io::Result<OpenOptions> {
        let text =
            "quoratectl cannot create a private file on Windows: use `-`, and redirect the output";
        Err(io::Error::new(ErrorKind::Unsupported, text))
    }

    pub(crate) fn new_file(_: &Path, _: u32) -> io::Result<File> {
        Err(io::Error::new(ErrorKind::Unsupported, USE_WSL))
    }

    pub(crate) fn create_private_dir(_: &Path) -> io::Result<()> {
        Err(io::Error::new(ErrorKind::Unsupported, USE_WSL))
    }

    const USE_WSL: &str = "quoratectl cannot create a private file on Windows: run it in WSL";

    /// The owner isn't known. If it is another user, the permissions of the data directory refuse access.
    pub(crate) const fn other_owner(_: &Metadata) -> Option<(u32, u32)> {
        None
    }
}
