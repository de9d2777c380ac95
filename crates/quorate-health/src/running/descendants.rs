//! The processes that a process has started.

/// The ids of all processes that `parent` has started, and of those that these have started.
///
/// Orphans are missing, unless `parent` adopts them, as process 1 does. On Windows the list is always empty.
#[must_use]
pub fn descendants(parent: u32) -> Vec<u32> {
    let children = super::platform::children();
    let mut found = children(parent);
    let mut next = 0;
    while let Some(&process) = found.get(next) {
        found.extend(children(process));
        next += 1;
    }
    found
}
