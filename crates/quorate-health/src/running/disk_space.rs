//! The check of free disk space.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_core::BoxFuture;

use super::blocking::Blocking;
use super::platform::{Space, space};
use super::{Check, Checker};
use crate::status::{ComponentType, Finding};

/// A disk check that needs its limit.
#[derive(Debug, Clone)]
#[must_use = "set the limit with `free_at_least`"]
pub struct DiskCheck {
    name: Arc<str>,
    path: PathBuf,
}

impl DiskCheck {
    pub(super) const fn new(name: Arc<str>, path: PathBuf) -> Self {
        Self { name, path }
    }

    /// The component fails while less than `bytes` are free for this user, while no file can be created
    /// because no inode is free, or while the file system is read-only. On Windows only the bytes count.
    pub fn free_at_least(self, bytes: u64) -> Check {
        self.free(Free::Bytes(bytes))
    }

    /// As [`free_at_least`](Self::free_at_least), with a share of the whole file system, up to 100.
    pub fn free_percent(self, percent: u8) -> Check {
        self.free(Free::Percent(percent.into()))
    }

    fn free(self, needed: Free) -> Check {
        let checker = FreeSpace { path: self.path, needed, blocking: Blocking::default() };
        Check::new(self.name, ComponentType::Storage, checker)
    }
}

/// The space that must be free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Free {
    Bytes(u64),
    /// Of the whole file system.
    Percent(u64),
}

/// The checker of a [`DiskCheck`].
struct FreeSpace {
    path: PathBuf,
    needed: Free,
    blocking: Blocking,
}

impl Checker for FreeSpace {
    fn check(&self) -> BoxFuture<'_, Finding> {
        let path = self.path.clone();
        Box::pin(async {
            // On a network file system that hangs, the call blocks its thread.
            let stat = self.blocking.run(move || space(&path)).await;
            let failed = |error| Finding::unhealthy(format!("{}: {error}", self.path.display()));
            stat.map_or_else(failed, |stat| self.judge(&stat))
        })
    }
}

impl FreeSpace {
    fn judge(&self, stat: &Space) -> Finding {
        let free = stat.free;
        let needed = match self.needed {
            Free::Bytes(bytes) => bytes,
            Free::Percent(percent) => stat.total / 100 * percent,
        };
        if stat.is_read_only {
            Finding::unhealthy("the file system is read-only")
        } else if free < needed {
            Finding::unhealthy(format!("{free} bytes are free, and {needed} are needed"))
        } else if stat.lacks_inodes {
            Finding::unhealthy("no inode is free, so no file can be created: delete files")
        } else {
            Finding::healthy()
        }
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use rustix::fs::{StatVfs, StatVfsMountFlags};

    use super::*;
    use crate::status::HealthStatus::{Healthy, Unhealthy};

    #[test]
    fn a_disk_needs_free_space_and_a_free_inode() {
        // 200 of 1000 bytes are free.
        let disk = |files, free_files| StatVfs {
            f_bsize: 10,
            f_frsize: 10,
            f_blocks: 100,
            f_bfree: 30,
            f_bavail: 20,
            f_files: files,
            f_ffree: free_files,
            f_favail: free_files,
            f_fsid: 0,
            f_flag: StatVfsMountFlags::empty(),
            f_namemax: 255,
        };
        for (needed, stat, status) in [
            (Free::Bytes(200), disk(9, 1), Healthy),
            (Free::Bytes(201), disk(9, 1), Unhealthy),
            (Free::Percent(20), disk(9, 1), Healthy),
            (Free::Percent(21), disk(9, 1), Unhealthy),
            (Free::Bytes(1), disk(9, 0), Unhealthy),
            // btrfs.
            (Free::Bytes(1), disk(0, 0), Healthy),
        ] {
            let checker = FreeSpace { path: PathBuf::new(), needed, blocking: Blocking::default() };
            let found = checker.judge(&Space::from(&stat));
            assert_eq!(found.status, status, "{found:?}, {} inodes", stat.f_favail);
        }
    }
}
