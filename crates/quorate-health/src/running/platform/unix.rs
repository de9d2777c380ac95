//! Processes and disks on Linux and macOS.

use std::io;
use std::path::Path;
use std::process::Stdio;

use rustix::fs::{StatVfs, StatVfsMountFlags, statvfs};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::process::Command;

use super::Space;

pub(crate) fn space(path: &Path) -> io::Result<Space> {
    Ok(Space::from(&statvfs(path)?))
}

impl From<&StatVfs> for Space {
    fn from(stat: &StatVfs) -> Self {
        Self {
            free: stat.f_bavail.saturating_mul(stat.f_frsize),
            total: stat.f_blocks.saturating_mul(stat.f_frsize),
            is_read_only: stat.f_flag.contains(StatVfsMountFlags::RDONLY),
            // File systems without a fixed number of inodes, such as btrfs, report 0 in total.
            lacks_inodes: stat.f_favail == 0 && stat.f_files > 0,
        }
    }
}

/// Lets `command` start in the process group `group`, or in a new one if that is 0.
pub(crate) fn join_group(command: &mut Command, group: i32) -> io::Result<&mut Command> {
    Ok(command.process_group(group))
}

/// Kills a process, unless it has exited already.
pub(crate) fn kill(process: u32) {
    if let Some(process) = pid(process) {
        let _ = kill_process(process, Signal::KILL);
    }
}

/// Kills the processes that are left in a group.
pub(crate) fn kill_group(group: u32) {
    if let Some(group) = pid(group) {
        let _ = kill_process_group(group, Signal::KILL);
    }
}

fn pid(id: u32) -> Option<Pid> {
    Pid::from_raw(id.try_into().ok()?)
}

/// Returns a function that lists the children of a process. Only Linux has them in `/proc`.
pub(crate) fn children() -> impl Fn(u32) -> Vec<u32> {
    let has_proc = cfg!(any(target_os = "linux", target_os = "android"));
    let table = (!has_proc).then(|| {
        let warn = |error: &io::Error| tracing::warn!(%error, "cannot list processes with `ps`");
        process_table().inspect_err(warn).unwrap_or_default()
    });
    move |parent| match &table {
        Some(table) => table
            .iter()
            .filter(|(_, its_parent)| *its_parent == parent)
            .map(|(process, _)| *process)
            .collect(),
        None => children_in_proc(parent),
    }
}

/// Each thread has a list of its own.
fn children_in_proc(parent: u32) -> Vec<u32> {
    let threads = std::fs::read_dir(format!("/proc/{parent}/task")).into_iter().flatten().flatten();
    let lists =
        threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("children")).ok());
    let ids = |list: String| list.split(' ').filter_map(|id| id.parse().ok()).collect::<Vec<_>>();
    lists.flat_map(ids).collect()
}

/// The ID of each process, and that of its parent.
fn process_table() -> io::Result<Vec<(u32, u32)>> {
    let mut ps = std::process::Command::new("/bin/ps");
    let ps = ps.args(["-A", "-o", "pid=", "-o", "ppid="]).stdout(Stdio::piped()).spawn()?;
    let own = ps.id();
    let output = ps.wait_with_output()?;
    if !output.status.success() {
        return Err(io::Error::other(output.status.to_string()));
    }
    let row = |line: &str| {
        let (process, parent) = line.trim().split_once(' ')?;
        Some((process.parse().ok()?, parent.trim().parse().ok()?))
    };
    let text = String::from_utf8_lossy(&output.stdout);
    // The kernel is listed as its own parent.
    Ok(text
        .lines()
        .filter_map(row)
        .filter(|&(process, parent)| process != own && process != parent)
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ps_lists_this_process_with_its_parent() {
        let own = (std::process::id(), std::os::unix::process::parent_id());
        match process_table() {
            Ok(table) => assert!(table.contains(&own), "{table:?}"),
            // Small Linux images have no `ps`, and don't need it.
            Err(error) => assert!(!Path::new("/bin/ps").exists(), "{error}"),
        }
    }
}
