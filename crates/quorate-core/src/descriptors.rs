//! Names the sockets and directory locks of this process's nodes and clients, for programs that `fork` without `exec`.
//!
//! A forked child inherits every file descriptor. If it outlives its parent, it keeps the port and the data directory in
//! use, and the node can't start again. Such a program calls [`track`] before it starts a node. Its child then closes
//! each entry of [`list`] that still has the listed device and inode; the others have been reused for something else.

use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The device and inode by descriptor. It has no lock, because another thread could hold that at the fork.
static TABLE: OnceLock<Box<[[AtomicU64; 2]]>> = OnceLock::new();

/// Higher descriptors are not tracked.
const NUMBERS: usize = 1 << 16;

/// A descriptor that quorate has opened, and may have closed since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Descriptor {
    /// The file descriptor.
    pub number: i32,
    /// Its `st_dev`.
    pub device: u64,
    /// Its `st_ino`.
    pub inode: u64,
}

/// Begins to track descriptors, which takes 1 MiB.
pub fn track() {
    TABLE.get_or_init(|| (0..NUMBERS).map(|_| Default::default()).collect());
}

/// The descriptors that were opened since [`track`]. Systems whose sockets have no inode don't list those.
pub fn list() -> impl Iterator<Item = Descriptor> {
    let table = TABLE.get().into_iter().flatten().zip(0..);
    let all = table.map(|([device, inode], number)| Descriptor {
        number,
        device: device.load(Relaxed),
        inode: inode.load(Relaxed),
    });
    all.filter(|descriptor| descriptor.inode != 0)
}

/// Adds a descriptor to the list, if it is tracked.
#[cfg(unix)]
#[allow(clippy::unnecessary_cast, reason = "the types differ between systems")]
pub fn note(open: &impl std::os::fd::AsFd) {
    use std::os::fd::AsRawFd as _;
    if let Some(table) = TABLE.get()
        && let Some([device, inode]) = table.get(open.as_fd().as_raw_fd() as usize)
        && let Ok(stat) = rustix::fs::fstat(open)
    {
        device.store(stat.st_dev as u64, Relaxed);
        inode.store(stat.st_ino as u64, Relaxed);
    }
}

/// Does nothing, because this system has no `fork`.
#[cfg(not(unix))]
pub const fn note<T>(_: &T) {}
