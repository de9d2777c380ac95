//! Storage for a diskless node: all files are kept in memory and in one remote value, which is
//! updated by compare-and-swap.
//!
//! ```text
//!  0  magic    8 bytes
//!  8  version  u32
//! 12  crc      u32  CRC32C of all else
//! 16  owner    u64  the disk that wrote the value
//! 24  count    u64  number of the value, counted from 1 over all owners
//! 32  files
//! ```

mod compression;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::{Disk, DiskFile};
use serde::{Deserialize, Serialize};

use crate::disk::diskless::compression::{compress, decompress};
use crate::format::codec;
use crate::format::file_names::Name;
use crate::format::frame::{u32_at, u64_at};

/// A remote value with a version, which other processes may change, too. For example a key of
/// another cluster.
///
/// Each call must have a timeout of its own, because every sync waits for it.
pub trait Cell: Send {
    /// Where the value is stored, for error messages.
    fn place(&self) -> String;

    /// The version and the value; `None` if there is no value. The result includes every swap that
    /// returned before this call.
    fn read(&mut self) -> io::Result<Option<(u64, Bytes)>>;

    /// Writes `value` if the current value has the version `expected`, or if there is no value and
    /// `expected` is zero. Returns the new version, which is higher than all before; `None` if the
    /// version was another one.
    ///
    /// # Errors
    ///
    /// Any error that prevented an answer. The swap may have happened, or may still happen later.
    fn swap(&mut self, expected: u64, value: Bytes) -> io::Result<Option<u64>>;
}

/// A [`Disk`] with all files in memory. Each sync writes them to one [`Cell`].
///
/// A sync writes all files with one swap, if any of them changed. They must therefore be small:
/// this disk is meant for the journal of a witness with segments of 8 KiB
/// ([`Options::segment_bytes`](crate::Options::segment_bytes)). With the default of 8 MiB no
/// segment would ever be complete and recycled, and the cell would stay full.
///
/// Opening a cell takes it over from its previous owner. The new owner finds everything that the
/// previous one synced, and every later sync of the previous owner fails.
pub struct CellDisk(Arc<Mutex<Store>>);

impl CellDisk {
    /// The largest value that is written to a cell, in bytes: 1 MiB, the limit for a key of a
    /// quorate cluster.
    pub const BYTES_MAX: usize = 1 << 20;

    /// Takes the cell over from its previous owner. `owner` must be unique: draw it at random.
    ///
    /// # Errors
    ///
    /// [`CellError`]. A value that is not a valid disk state is left unchanged.
    pub fn open(cell: Box<dyn Cell>, owner: u64) -> Result<Self, CellError> {
        let mut store = Store {
            cell,
            owner,
            version: 0,
            count: 0,
            saved: Vec::new(),
            room: Self::BYTES_MAX,
            files: BTreeMap::new(),
            has_failed: false,
        };
        let mut tries = 1;
        // The last swap of the previous owner may arrive between our read and our swap.
        while let Err(error) = store.take_over() {
            let is_late =
                matches!(&error, CellError::Untaken { source, .. } if source.kind() == TAKEN_OVER);
            if !is_late || tries == TRIES {
                return Err(error);
            }
            tries += 1;
        }
        Ok(Self(Arc::new(Mutex::new(store))))
    }

    /// Whether another disk owned the cell before. That disk notices the change at its next sync.
    #[must_use]
    pub fn had_previous_owner(&self) -> bool {
        self.0.lock().count > 1
    }
}

impl fmt::Debug for CellDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CellDisk").finish_non_exhaustive()
    }
}

/// Why a cell cannot be used as a disk.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CellError {
    /// The cell cannot be read. Nothing was changed.
    #[error("{place} cannot be read")]
    Unreadable {
        /// The cell.
        place: String,
        /// The error of the cell.
        source: io::Error,
    },
    /// The cell holds other data, which was not changed.
    #[error("{place} does not hold the state of a node: name another place, or remove its content")]
    Foreign {
        /// The cell.
        place: String,
    },
    /// The cell holds a damaged state, which was not changed.
    #[error("the state in {place} is damaged: remove it and start the node again")]
    Damaged {
        /// The cell.
        place: String,
    },
    /// The state was written by another release. Start that release.
    #[error(
        "the state in {place} has format {version}, which this release does not know: start a newer one"
    )]
    UnknownFormat {
        /// The cell.
        place: String,
        /// The format of the state.
        version: u32,
    },
    /// The cell was not taken over, or the result is unknown.
    #[error("{place} cannot be taken over")]
    Untaken {
        /// The cell.
        place: String,
        /// The error of the cell.
        source: io::Error,
    },
}

/// The files in memory, and the state of the cell.
struct Store {
    cell: Box<dyn Cell>,
    owner: u64,
    /// The version of the value in the cell; zero if there is none.
    version: u64,
    count: u64,
    /// The encoded files in the cell.
    saved: Vec<u8>,
    /// The largest encoded state, in bytes.
    room: usize,
    files: BTreeMap<String, Arc<Mutex<Content>>>,
    /// Whether a sync failed. All later syncs fail, too.
    has_failed: bool,
}

/// A file as it is encoded in the cell.
#[derive(Serialize, Deserialize)]
struct StoredFile {
    name: String,
    size: u64,
    /// The length without the zeros at the end.
    used: u64,
    /// That part of the content, compressed.
    bytes: Bytes,
}

impl StoredFile {
    fn of(name: &str, content: &Content) -> Self {
        let used = without_zeros(&content.bytes);
        let bytes = Bytes::from(compress(used));
        Self { name: name.to_owned(), size: content.size, used: used.len() as u64, bytes }
    }

    fn content(&self) -> Option<Content> {
        let bytes = decompress(&self.bytes, usize::try_from(self.used).ok()?)?;
        (self.used <= self.size).then_some(Content { size: self.size, bytes })
    }
}

impl Store {
    /// Writes the files of the cell back with our own `owner`. After that no swap of an earlier
    /// owner can succeed.
    fn take_over(&mut self) -> Result<(), CellError> {
        let place = self.cell.place();
        let found = self.cell.read().map_err(|source| CellError::Unreadable { place, source })?;
        self.version = 0;
        self.count = 0;
        self.files.clear();
        if let Some((version, value)) = found {
            self.version = version;
            self.load(&value)?;
        }
        self.write_back().map_err(|source| CellError::Untaken { place: self.cell.place(), source })
    }

    /// Writes the loaded files to the cell, and sets how far they may grow.
    fn write_back(&mut self) -> io::Result<()> {
        self.saved = self.encode()?;
        self.put(self.saved.clone())?;
        // A quarter stays free for the next start, which writes a new segment before it
        // removes the old one.
        let least = CellDisk::BYTES_MAX / 4 * 3;
        self.room = (self.saved.len() + CellDisk::BYTES_MAX / 4).max(least);
        Ok(())
    }

    fn load(&mut self, value: &[u8]) -> Result<(), CellError> {
        let place = || self.cell.place();
        let fixed = value.get(..FIXED).filter(|fixed| fixed[..8] == MAGIC);
        let fixed = fixed.ok_or_else(|| CellError::Foreign { place: place() })?;
        match u32_at(fixed, 8) {
            VERSION => {}
            version => return Err(CellError::UnknownFormat { place: place(), version }),
        }
        let damaged = || CellError::Damaged { place: place() };
        if checksum(value) != u32_at(fixed, CRC) {
            return Err(damaged());
        }
        let files: Vec<StoredFile> = codec::decode(&value[FIXED..]).ok_or_else(damaged)?;
        self.count = u64_at(fixed, 24);
        for file in files {
            let content = file.content().ok_or_else(damaged)?;
            self.files.insert(file.name, Arc::new(Mutex::new(content)));
        }
        Ok(())
    }

    /// The encoded files, without those that a start would remove unread.
    fn encode(&self) -> io::Result<Vec<u8>> {
        let counts = |name: &str| {
            !matches!(
                Name::parse(name),
                Some(Name::Spare(_) | Name::Unfinished(_) | Name::Rejecting(_))
            )
        };
        let files: Vec<StoredFile> = self
            .files
            .iter()
            .filter(|(name, _)| counts(name))
            .map(|(name, content)| StoredFile::of(name, &content.lock()))
            .collect();
        let mut bytes = Vec::new();
        codec::encode_into(&files, &mut bytes).map_err(io::Error::other)?;
        Ok(bytes)
    }

    /// Writes all files to the cell with one swap, unless nothing has changed.
    fn sync(&mut self) -> io::Result<()> {
        if self.has_failed {
            return Err(io::Error::other(format!("{} failed earlier", self.cell.place())));
        }
        let files = self.encode()?;
        if files != self.saved {
            let put = self.put(files.clone());
            self.has_failed = put.is_err();
            put?;
            self.saved = files;
        }
        Ok(())
    }

    /// Writes `files` to the cell. Owner and count make every value unique, so a read can prove
    /// that the swap happened.
    fn put(&mut self, files: Vec<u8>) -> io::Result<()> {
        let size = FIXED + files.len();
        let most = self.room.min(CellDisk::BYTES_MAX);
        if size > most {
            let place = self.cell.place();
            let text =
                format!("the state takes {size} bytes, above the {most} that {place} is given");
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
        }
        self.count += 1;
        let mut value = vec![0; FIXED];
        value[..8].copy_from_slice(&MAGIC);
        value[8..12].copy_from_slice(&VERSION.to_le_bytes());
        value[16..24].copy_from_slice(&self.owner.to_le_bytes());
        value[24..32].copy_from_slice(&self.count.to_le_bytes());
        value.extend(files);
        let crc = checksum(&value);
        value[CRC..CRC + 4].copy_from_slice(&crc.to_le_bytes());
        self.version = self.swap(&Bytes::from(value))?;
        Ok(())
    }

    /// Repeats the swap until its result is known. A late arrival of an earlier try is harmless:
    /// all tries expect the same version, so only one can succeed.
    fn swap(&mut self, value: &Bytes) -> io::Result<u64> {
        let mut last = None;
        for _ in 0..TRIES {
            match self.cell.swap(self.version, value.clone()) {
                Ok(Some(version)) => return Ok(version),
                Ok(None) => {}
                Err(error) => last = Some(error),
            }
            match self.cell.read() {
                Ok(Some((version, there))) if there == *value => return Ok(version),
                Ok(None) if self.version == 0 => {}
                Ok(Some((version, _))) if version == self.version => {}
                Ok(_) => {
                    let text = "was changed by another process, which now runs as this node";
                    return Err(io::Error::new(
                        TAKEN_OVER,
                        format!("{} {text}", self.cell.place()),
                    ));
                }
                Err(error) => last = Some(error),
            }
        }
        let why =
            last.map_or_else(|| "every write was refused".to_owned(), |error| error.to_string());
        let text = format!("{} accepts no changes: {why}", self.cell.place());
        Err(io::Error::new(io::ErrorKind::TimedOut, text))
    }
}

impl Disk for CellDisk {
    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.0.lock().files.keys().cloned().collect())
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let content = self.0.lock().files.entry(name.to_owned()).or_default().clone();
        Ok(Box::new(CellFile { store: self.0.clone(), content }))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let mut store = self.0.lock();
        let content = store.files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        if let Some(Name::Spare(_)) = Name::parse(to) {
            // Otherwise the old content would be written to the cell again when the file becomes a
            // segment.
            content.lock().bytes.clear();
        }
        store.files.insert(to.to_owned(), content);
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.0.lock().files.remove(name).map(drop).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn sync_names(&mut self) -> io::Result<()> {
        self.0.lock().sync()
    }
}

struct CellFile {
    store: Arc<Mutex<Store>>,
    content: Arc<Mutex<Content>>,
}

impl DiskFile for CellFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.content.lock().size)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.content.lock().read_at(offset, buffer)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.content.lock().write_at(offset, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.store.lock().sync()
    }
}

/// The content of a file. Zeros at the end, as in a new segment, take no memory.
#[derive(Default)]
struct Content {
    size: u64,
    /// The content without the zeros at the end.
    bytes: Vec<u8>,
}

impl Content {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let end = offset.checked_add(buffer.len() as u64);
        if end.is_none_or(|end| end > self.size) {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let from = usize::try_from(offset).map_or(self.bytes.len(), |at| at.min(self.bytes.len()));
        let there = &self.bytes[from..];
        let there = &there[..there.len().min(buffer.len())];
        buffer[..there.len()].copy_from_slice(there);
        buffer[there.len()..].fill(0);
        Ok(())
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let from = usize::try_from(offset).map_err(|_| io::ErrorKind::FileTooLarge)?;
        let end = from.checked_add(bytes.len()).ok_or(io::ErrorKind::FileTooLarge)?;
        self.size = self.size.max(end as u64);
        let used = from + without_zeros(bytes).len();
        if used > from && used > self.bytes.len() {
            self.bytes.resize(used, 0);
        }
        let stop = end.min(self.bytes.len());
        if from < stop {
            self.bytes[from..stop].copy_from_slice(&bytes[..stop - from]);
        }
        Ok(())
    }
}

/// `bytes` without the zeros at the end.
fn without_zeros(bytes: &[u8]) -> &[u8] {
    let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    &bytes[..used]
}

fn checksum(value: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&value[..CRC]), &value[CRC + 4..])
}

const MAGIC: [u8; 8] = *b"quorcell";
const VERSION: u32 = 1;
const FIXED: usize = 32;
const CRC: usize = 12;

/// The error kind for a cell that another process has taken over.
const TAKEN_OVER: io::ErrorKind = io::ErrorKind::ResourceBusy;

/// How often a swap with an unknown result is tried.
const TRIES: usize = 3;
