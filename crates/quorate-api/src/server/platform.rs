//! The limits that differ between operating systems.

/// The soft limit on this process's open files, if there is one.
#[cfg(unix)]
pub(crate) fn open_files_max() -> Option<u64> {
    rustix::process::getrlimit(rustix::process::Resource::Nofile).current
}

/// Windows has no such limit for handles.
#[cfg(windows)]
pub(crate) const fn open_files_max() -> Option<u64> {
    None
}
