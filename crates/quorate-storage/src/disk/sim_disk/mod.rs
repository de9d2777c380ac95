//! A simulated disk in memory with injected faults: lost writes, failed syncs, bit rot, a full
//! disk.

use std::fmt;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_core::{Disk, DiskFile, Rng};

mod file;
mod state;

use state::State;

/// Which unsynced writes and names survive a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CrashMode {
    /// Power failure: none survives.
    LoseAll,
    /// The process exits, but the machine keeps running: all survive in the page cache.
    LoseNone,
    /// Power failure: some survive, chosen for each 512-byte sector and each name.
    LoseSubset,
    /// Power failure: the writes to each file survive in order, up to the middle of one write.
    Torn,
}

impl CrashMode {
    /// All modes.
    pub const ALL: [Self; 4] = [Self::LoseAll, Self::LoseNone, Self::LoseSubset, Self::Torn];
}

/// A fault of the next operation of its kind. It happens once. A crash cancels it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The fsync of a file fails. Its pages stay readable and never become durable (D6).
    SyncFails,
    /// The fsync of a file succeeds without doing anything (D5).
    SyncLies,
    /// The fsync of the directory fails. The names do not become durable.
    NameSyncFails,
    /// A write fails after half of its bytes (D7).
    WriteFails,
    /// A read fails (D7).
    ReadFails,
    /// A write goes to the offset `to` of its file (D4).
    WriteMisdirected {
        /// The wrong offset, in bytes.
        to: u64,
    },
}

/// Counters of a simulated disk since it was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskCounters {
    /// Bytes written to files.
    pub bytes_written: u64,
    /// Calls of [`DiskFile::write_at`].
    pub writes: u64,
    /// Calls of [`DiskFile::sync`].
    pub syncs: u64,
    /// Calls of [`Disk::sync_names`].
    pub name_syncs: u64,
    /// Injected faults that happened.
    pub faults_fired: u64,
}

/// The position of a bit in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BitPlace {
    /// The file.
    pub name: String,
    /// The byte in the file.
    pub offset: u64,
    /// The bit of that byte, 0 to 7.
    pub bit: u8,
}

/// A copy of a whole disk, to simulate a restored backup.
#[derive(Clone)]
pub struct DiskImage(State);

impl fmt::Debug for DiskImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DiskImage").field(&self.0.names()).finish()
    }
}

/// A simulated disk. Clones share their content, so that a simulator can change the disk of a
/// running node.
#[derive(Clone, Default)]
pub struct SimDisk(Arc<Mutex<State>>);

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SimDisk").field(&self.0.lock().names()).finish()
    }
}

impl SimDisk {
    /// An empty disk without a size limit.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The disk for a node. The next crash invalidates it and every file opened through it.
    #[must_use]
    pub fn attach(&self) -> Box<dyn Disk> {
        Box::new(Attached { disk: self.clone(), epoch: self.0.lock().epoch, prefix: String::new() })
    }

    /// Like [`attach`](Self::attach), for a subdirectory. Its files are hidden from the top directory.
    #[must_use]
    pub fn attach_in(&self, directory: &str) -> Box<dyn Disk> {
        Box::new(Attached {
            disk: self.clone(),
            epoch: self.0.lock().epoch,
            prefix: format!("{directory}/"),
        })
    }

    /// Notes whether the process acknowledges writes before their sync. This stands in for the file in which a real node
    /// notes the boot ID of its machine.
    pub fn trust_memory(&self, trusts: bool) {
        let mut state = self.0.lock();
        state.trusts_memory = trusts;
        state.has_lost_memory = false;
    }

    /// Whether the power has failed since [`trust_memory(true)`](Self::trust_memory).
    #[must_use]
    pub fn has_lost_memory(&self) -> bool {
        self.0.lock().has_lost_memory
    }

    /// Ends the process that uses the disk, with or without a power failure. Cancels all injected
    /// faults.
    pub fn crash(&self, rng: &mut Rng, mode: CrashMode) {
        self.0.lock().crash(rng, mode);
    }

    /// Makes the next operation of the kind of `fault` fail.
    pub fn inject(&self, fault: Fault) {
        self.0.lock().inject(fault);
    }

    /// Cancels all injected faults that did not happen yet.
    pub fn disarm(&self) {
        self.0.lock().disarm();
    }

    /// The injected faults that happened since the last call, in order.
    #[must_use]
    pub fn take_fired(&self) -> Vec<Fault> {
        std::mem::take(&mut self.0.lock().fired)
    }

    /// Lets the next `operations` changes succeed (writes, syncs, names) and refuses all later
    /// ones, as after a power failure. Call [`Self::crash`] afterwards, which turns the power on
    /// again.
    pub fn cut_power_after(&self, operations: u64) {
        self.0.lock().operations_left = Some(operations);
    }

    /// Whether a power failure now could lose a write.
    #[must_use]
    pub fn has_unsynced(&self) -> bool {
        self.0.lock().has_unsynced()
    }

    /// Limits the total size of all files, in bytes; `None` removes the limit (D8).
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.0.lock().capacity = bytes;
    }

    /// The total size of all files, in bytes.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.0.lock().used()
    }

    /// Flips one bit on the disk; `false` if there is no such byte (D3).
    pub fn flip_bit(&self, place: &BitPlace) -> bool {
        self.0.lock().flip(&place.name, place.offset, place.bit)
    }

    /// Flips a random durable bit; `None` on an empty disk. Prefers bytes other than zero, because
    /// most of a new segment is unused.
    pub fn flip_random_bit(&self, rng: &mut Rng) -> Option<BitPlace> {
        let mut state = self.0.lock();
        let size = |name: &String| state.durable(name).map_or(0, <[u8]>::len) as u64;
        let names: Vec<(String, u64)> =
            state.names().into_iter().map(|name| (name.clone(), size(&name))).collect();
        let total: u64 = names.iter().map(|(_, size)| size).sum();
        if total == 0 {
            return None;
        }
        let mut place = None;
        for _ in 0..64 {
            let mut offset = rng.below(total);
            for (name, size) in &names {
                if offset < *size {
                    place = Some(BitPlace { name: name.clone(), offset, bit: rng.index(8) as u8 });
                    break;
                }
                offset -= size;
            }
            if place.as_ref().is_some_and(|place| state.byte(place) != 0) {
                break;
            }
        }
        let place = place?;
        state.flip(&place.name, place.offset, place.bit);
        Some(place)
    }

    /// Whether the last sync of the file wrote only at offsets after `place`. If so, a journal must
    /// detect damage at `place`, because no crash can have caused it.
    #[must_use]
    pub fn has_synced_behind(&self, place: &BitPlace) -> bool {
        self.0.lock().has_synced_behind(place)
    }

    /// The names of all files, sorted, including names that are not durable.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.0.lock().names()
    }

    /// The durable content of a file; `None` if its name is not durable.
    #[must_use]
    pub fn durable(&self, name: &str) -> Option<Vec<u8>> {
        self.0.lock().durable(name).map(<[u8]>::to_vec)
    }

    /// The content of a file as a reader sees it, including unsynced writes.
    #[must_use]
    pub fn visible(&self, name: &str) -> Option<Vec<u8>> {
        self.0.lock().visible(name).map(<[u8]>::to_vec)
    }

    /// The counters of the disk.
    #[must_use]
    pub fn counters(&self) -> DiskCounters {
        self.0.lock().counters
    }

    /// A copy of the whole disk.
    #[must_use]
    pub fn image(&self) -> DiskImage {
        DiskImage(self.0.lock().clone())
    }

    /// Replaces the content by an earlier copy, like a restored backup. Ends the process that uses
    /// the disk.
    pub fn restore(&self, image: &DiskImage) {
        let mut state = self.0.lock();
        let epoch = state.epoch + 1;
        let counters = state.counters;
        *state = image.0.clone();
        state.epoch = epoch;
        state.counters = counters;
    }

    /// Empties the disk, like a replacement. Ends the process that uses the disk.
    pub fn wipe(&self) {
        self.restore(&DiskImage(State::default()));
    }
}

/// The disk as one process sees it. It fails after the next crash.
struct Attached {
    disk: SimDisk,
    epoch: u64,
    /// Empty, or a subdirectory with its slash.
    prefix: String,
}

impl Attached {
    fn path(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn with<T>(&self, act: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.disk.0.lock();
        if state.epoch != self.epoch {
            return Err(io::Error::other("this process has crashed"));
        }
        act(&mut state)
    }

    /// As [`Self::with`], for an operation that changes the disk.
    fn change<T>(&self, act: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        self.with(|state| {
            match &mut state.operations_left {
                Some(0) => return Err(io::Error::other("the power is off")),
                Some(left) => *left -= 1,
                None => {}
            }
            act(state)
        })
    }
}

impl Disk for Attached {
    fn names(&self) -> io::Result<Vec<String>> {
        let own = |name: &String| {
            Some(name.strip_prefix(&self.prefix).filter(|name| !name.contains('/'))?.to_owned())
        };
        self.with(|state| Ok(state.names().iter().filter_map(own).collect()))
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let name = &self.path(name);
        let inode = match self.with(|state| Ok(state.find(name).ok()))? {
            Some(inode) => inode,
            None => self.change(|state| Ok(state.open(name)))?,
        };
        Ok(Box::new(SimFile {
            disk: Self { disk: self.disk.clone(), epoch: self.epoch, prefix: String::new() },
            inode,
        }))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.change(|state| state.rename(&self.path(from), &self.path(to)))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.change(|state| state.remove(&self.path(name)))
    }

    fn sync_names(&mut self) -> io::Result<()> {
        self.change(State::sync_names)
    }
}

struct SimFile {
    disk: Attached,
    inode: u64,
}

impl DiskFile for SimFile {
    fn size(&self) -> io::Result<u64> {
        self.disk.with(|state| Ok(state.inode(self.inode)?.visible.len() as u64))
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.disk.with(|state| state.read(self.inode, offset, buffer))
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.change(|state| state.write(self.inode, offset, bytes))
    }

    fn sync(&mut self) -> io::Result<()> {
        self.disk.change(|state| state.sync(self.inode))
    }
}
