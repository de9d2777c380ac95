//! The traits for files on disk. A simulator can implement them with all kinds of disk faults.

use std::io;

/// A data directory without subdirectories. File names contain no path separator.
///
/// Changes are durable only after a sync: [`DiskFile::sync`] for the bytes of a file, [`Disk::sync_names`] for created,
/// renamed and removed names. All methods pass on the file system's errors, and report a full disk as
/// [`io::ErrorKind::StorageFull`]. `quorate_storage::check_disk` tests an implementation.
pub trait Disk: Send {
    /// The names of all files, sorted.
    fn names(&self) -> io::Result<Vec<String>>;

    /// Opens the file `name` for reading and writing, and creates it if it does not exist.
    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>>;

    /// Renames a file. Any file with the new name is replaced. Fails with `NotFound` if `from` is missing.
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file. Fails with `NotFound` if it does not exist.
    fn remove(&mut self, name: &str) -> io::Result<()>;

    /// Makes created, renamed and removed names durable (fsync of the directory).
    ///
    /// # Errors
    ///
    /// Callers must not retry after an error: it is unknown which names are durable.
    fn sync_names(&mut self) -> io::Result<()>;

    /// Waits until the space of removed files is free, for disks that free space in the background.
    fn await_room(&mut self) {}
}

/// An open file of a [`Disk`]. All methods pass on the file system's errors.
pub trait DiskFile: Send {
    /// The length of the file in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Reads from `offset` until `buffer` is full.
    ///
    /// # Errors
    ///
    /// `UnexpectedEof` if the file ends before the buffer is full.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Writes `bytes` at `offset` and extends the file if necessary. The bytes are durable only
    /// after [`Self::sync`].
    ///
    /// # Errors
    ///
    /// After an error, any part of `bytes` may have been written.
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes all written bytes and the length of the file durable (fdatasync).
    ///
    /// # Errors
    ///
    /// Callers must not retry after an error: the page cache may contain pages that are not on the disk.
    fn sync(&mut self) -> io::Result<()>;
}
