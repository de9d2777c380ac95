//! Files on Linux and macOS.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io::{self, ErrorKind};
pub(crate) use std::os::unix::fs::FileExt;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

/// Opens a directory, so that it can be synced.
pub(crate) fn open_directory(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// Whether the process or the system has reached its limit of open files.
pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// The device and the inode, which identify a file as long as it is open.
pub(crate) fn file_id(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

/// Removes a file, and returns it still open, so that its space can be freed in steps. Returns `None` if it has
/// another name, such as a hard link in a backup, which must keep its contents.
pub(crate) fn remove_file(path: &Path) -> io::Result<Option<File>> {
    let file = OpenOptions::new().write(true).open(path)?;
    fs::remove_file(path)?;
    let is_unlinked = file.metadata().is_ok_and(|metadata| metadata.nlink() == 0);
    Ok(is_unlinked.then_some(file))
}

/// Options for files that only their owner can read, because they hold the data of the users.
pub(crate) fn private_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// As [`private_file`], for directories.
pub(crate) fn private_directory() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(0o700);
    builder
}

/// Nothing is left to do: each file gets its mode from [`private_file`].
pub(crate) const fn make_new_files_private(_: &Path) -> io::Result<()> {
    Ok(())
}

/// Whether `path` is a real directory of this user, and isn't writable by everybody.
pub(crate) fn is_own_directory(path: &Path) -> io::Result<bool> {
    let found = path.symlink_metadata()?;
    let is_own = found.uid() == rustix::process::geteuid().as_raw();
    Ok(found.is_dir() && is_own && found.mode() & 0o002 == 0)
}

/// The device number and the size of the file system of `path`.
pub(crate) fn identity(path: &Path) -> io::Result<Option<(u64, u64)>> {
    let disk = rustix::fs::statvfs(path)?;
    Ok(Some((path.metadata()?.dev(), disk.f_blocks.saturating_mul(disk.f_frsize))))
}

/// The space for new files in `directory`. There is none if the inodes are running out.
pub(crate) fn available_bytes(directory: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(directory)?;
    // Some file systems do not count their inodes, and report a total of zero.
    let has_inodes = disk.f_files == 0 || disk.f_favail > INODES_MIN;
    Ok(if has_inodes { disk.f_bavail.saturating_mul(disk.f_frsize) } else { 0 })
}

/// A node creates a few files at a time.
const INODES_MIN: u64 = 16;

/// What to do if this user may not use `path`, as the end of an error message.
pub(crate) fn advice(directory: &Path, path: &Path) -> String {
    let me = rustix::process::geteuid().as_raw();
    let shown = directory.display();
    match path.metadata().or_else(|_| directory.metadata()).map(|found| found.uid()) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            let closed = directory.ancestors().skip(1).find(|parent| parent.metadata().is_ok());
            let closed = closed.unwrap_or(directory).display();
            format!(
                "; this process runs as user {me}, who may not enter {closed}: `chmod a+x {closed}`"
            )
        }
        Err(_) => format!(
            "; is its disk mounted? Otherwise create the directory as root: `install -d -o {me} {shown}`"
        ),
        Ok(owner) if owner == me => String::new(),
        Ok(owner) => format!(
            "; it belongs to user {owner}, and this process runs as user {me}. If the directory holds only \
             the data of this node: `chown -R {me} {shown}`"
        ),
    }
}

/// On btrfs, new files in the new directory `path` are overwritten in place. With copy-on-write each
/// overwrite needs new space, so a full disk would stop the node although its segments have their space.
#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
pub(crate) fn forbid_copy_on_write(path: &Path) -> io::Result<()> {
    use rustix::fs::{FsWord, IFlags, fstatfs, ioctl_getflags, ioctl_setflags};
    const BTRFS: FsWord = 0x9123_683E;
    let directory = File::open(path)?;
    if fstatfs(&directory)?.f_type == BTRFS
        && let Ok(flags) = ioctl_getflags(&directory)
    {
        // An error is harmless: the node works as long as the disk has space.
        let _ = ioctl_setflags(&directory, flags | IFlags::NOCOW);
    }
    Ok(())
}
