//! The traits for files on disk. A simulator can implement them with all kinds of disk faults.

use std::io;

/// A data directory without subdirectories. File names contain no path separator.
///
/// Changes are durable only after a sync: [`DiskFile::sync`] for the bytes of a file,
/// [`Disk::sync_names`] for created, renamed and removed names. Errors are those of `std::io`; a
/// full disk is [`io::ErrorKind::StorageFull`]. `quorate_storage::check_disk` tests an implementation.
pub trait Disk: Send {
    /// The names of all files, sorted.
    ///
    /// # Errors
    ///
    /// Those of the file system.
    fn names(&self) -> io::Result<Vec<String>>;

    /// Opens the file `name` for reading and writing, and creates it if it does not exist.
    ///
    /// # Errors
    ///
    /// Those of the file system.
    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>>;

    /// Renames a file. An existing file with the new name is replaced.
    ///
    /// # Errors
    ///
    /// Those of the file system; `NotFound` if `from` does not exist.
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    ///
    /// Those of the file system; `NotFound` if it does not exist.
    fn remove(&mut self, name: &str) -> io::Result<()>;

    /// Makes created, renamed and removed names durable (fsync of the directory).
    ///
    /// # Errors
    ///
    /// Those of the file system. Callers must not retry: it is unknown which names are durable.
    fn sync_names(&mut self) -> io::Result<()>;

    /// Waits until the space of removed files is free, for disks that free space in the background.
    fn await_room(&mut self) {}
}

/// An open file of a [`Disk`].
pub trait DiskFile: Send {
    /// The length of the file in bytes.
    ///
    /// # Errors
    ///
    /// Those of the file system.
    fn size(&self) -> io::Result<u64>;

    /// Reads from `offset` until `buffer` is full.
    ///
    /// # Errors
    ///
    /// Those of the file system; `UnexpectedEof` if the file ends before.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Writes `bytes` at `offset` and extends the file if necessary. The bytes are durable only
    /// after [`Self::sync`].
    ///
    /// # Errors
    ///
    /// Those of the file system. After an error, any part of `bytes` may have been written.
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes all written bytes and the length of the file durable (fdatasync).
    ///
    /// # Errors
    ///
    /// Those of the file system. Callers must not retry: the page cache may contain pages that are
    /// not on the disk.
    fn sync(&mut self) -> io::Result<()>;
}
