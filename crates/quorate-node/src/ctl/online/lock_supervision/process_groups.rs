//! Process groups, to which a terminal and `kill -- -GROUP` send their signals.

use rustix::process::{Pid, getpid};

/// The group of this process, if the keys of the terminal go to it. 0 is a group that began outside of this
/// container, as with `nsenter`.
pub(super) fn in_foreground() -> Option<i32> {
    let [own, foreground] = groups(getpid())?;
    (own == foreground).then_some(own)
}

/// The processes of `all` that are in other groups than `process`, as `timeout` makes them.
pub(super) fn outside(all: Vec<Pid>, process: Pid) -> impl Iterator<Item = Pid> {
    let group = |process| groups(process).map(|[group, _]| group);
    let inside = group(process);
    all.into_iter().filter(move |process| group(*process) != inside)
}

/// The group of a process, and the group that gets the keys of its terminal. Without a terminal that is -1.
///
/// The system call fails for group 0.
fn groups(process: Pid) -> Option<[i32; 2]> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // The name of the program may contain spaces and parentheses.
    let (_, fields) = stat.rsplit_once(") ")?;
    let field = |place| fields.split(' ').nth(place)?.parse().ok();
    Some([field(2)?, field(5)?])
}
