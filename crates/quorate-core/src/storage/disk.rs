//! The traits for files on disk. A simulator can implement them with all kinds of disk faults.

use std::io;

/// A data directory without subdirectories. File names have up to 100 characters: lowercase ASCII letters, digits, `-`
/// and `.`.
///
/// Changes are durable only after a sync: [`DiskFile::sync`] for the bytes of a file, [`Disk::sync_names`] for created,
/// renamed and removed names. An empty file is as durable as any other. All methods pass on the file system's errors,
/// and report a full disk as [`io::ErrorKind::StorageFull`]. `quorate_storage::check_disk` tests an implementation.
pub trait Disk: Send {
    /// The names of all files, sorted.
    fn names(&self) -> io::Result<Vec<String>>;

    /// Opens the file `name` for reading and writing, and creates it if it does not exist. A new file is empty, even
    /// if a file with its name was removed or renamed earlier. A file may be open several times, and each handle sees
    /// the writes of the others at once.
    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>>;

    /// Renames a file atomically, even while it is open. Any file with the new name is replaced. Fails with `NotFound`
    /// if `from` is missing.
    ///
    /// A handle that was opened earlier must either follow the file or fail from now on. It must not report success
    /// for a write that the renamed file doesn't get: the journal reopens its files, but that of older releases keeps
    /// writing through the handle.
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file, even while it is open. Fails with `NotFound` if it does not exist.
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

    /// Reads from `offset` until `buffer` is full. The buffer may be empty, or as large as the file.
    ///
    /// # Errors
    ///
    /// `UnexpectedEof` if the file ends before the buffer is full.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Writes all of `bytes` at `offset`, and leaves the rest of the file as it is. One write may have many megabytes.
    /// The bytes are durable only after [`Self::sync`].
    ///
    /// The file grows if necessary. `offset` may lie beyond its end, because the header of a snapshot is written last.
    /// The content of the gap is unspecified until it is written.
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
