//! The calls for processes and disks that differ between operating systems.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub(super) use unix::{children, join_group, kill, kill_group, space};
#[cfg(windows)]
pub(super) use windows::{children, join_group, kill, kill_group, space};

/// The state of a file system.
pub(crate) struct Space {
    /// The bytes that this user may still write.
    pub(super) free: u64,
    pub(super) total: u64,
    pub(super) is_read_only: bool,
    pub(super) lacks_inodes: bool,
}
