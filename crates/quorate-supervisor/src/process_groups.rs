//! Process groups, to which a terminal and `kill -- -GROUP` send their signals.

use rustix::process::{Pid, getpid};

/// The group of this process, if it is the foreground group of its terminal. Group 0 is one that began outside this
/// container, as with `nsenter`.
pub fn in_foreground() -> Option<i32> {
    let Groups { own, foreground, .. } = groups(getpid())?;
    (own == foreground).then_some(own)
}

/// The processes of `all` that are not in the group of `process`, such as those that `timeout` starts.
pub(crate) fn outside(all: Vec<Pid>, process: Pid) -> impl Iterator<Item = Pid> {
    let group = |process| groups(process).map(|groups| groups.own);
    let inside = group(process);
    all.into_iter().filter(move |process| group(*process) != inside)
}

pub(crate) fn parent(process: Pid) -> Option<Pid> {
    Pid::from_raw(groups(process)?.parent)
}

struct Groups {
    parent: i32,
    /// The group of a process.
    own: i32,
    /// The foreground group of its terminal, or -1 if it has no terminal.
    foreground: i32,
}

/// Reads the groups from `/proc`, because the system call fails for group 0.
fn groups(process: Pid) -> Option<Groups> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // The name of the program may contain spaces and parentheses.
    let (_, fields) = stat.rsplit_once(") ")?;
    let field = |index| fields.split(' ').nth(index)?.parse().ok();
    Some(Groups { parent: field(1)?, own: field(2)?, foreground: field(5)? })
}
