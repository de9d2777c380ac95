//! Disks on Windows. Commands are refused there.

use std::io;
use std::path::Path;

use tokio::process::Command;

use super::Space;

pub(crate) fn space(path: &Path) -> io::Result<Space> {
    // Windows would report the volume of a path that doesn't exist.
    path.metadata()?;
    let stat = fs4::statvfs(path)?;
    let free = stat.available_space();
    let total = stat.total_space();
    Ok(Space { free, total, is_read_only: false, lacks_inodes: false })
}

/// Always fails. Commands are written for `sh`, and without a process group their children would outlive them.
pub(crate) fn join_group(_: &mut Command, _: i32) -> io::Result<&mut Command> {
    let text = "shell commands are not supported on Windows: write the check or recovery in Rust";
    Err(io::Error::new(io::ErrorKind::Unsupported, text))
}

// No process starts, so there is none to find or to kill.

pub(crate) fn children() -> impl Fn(u32) -> Vec<u32> {
    |_| Vec::new()
}

pub(crate) const fn kill(_: u32) {}

pub(crate) const fn kill_group(_: u32) {}
