//! The format versions of the log, the journal and snapshots that the current node reads. In tests of rolling upgrades,
//! a node can behave like an older release.

/// The newest format of this build.
const NEWEST: u32 = 4;

/// The newest format that the current node reads: 4.
///
/// With feature `rare` the simulator can lower it, so that the node behaves like an older release. Such a
/// node announces no later features in gossip, and refuses later entries and snapshots. If it reads only
/// format 2, it also renews its lease with any entry. Without that feature the number is constant, so that
/// the optimiser removes the branch.
#[cfg(not(feature = "rare"))]
#[allow(
    clippy::missing_const_for_fn,
    reason = "with feature `rare` this function and its callers are not const"
)]
#[inline]
#[must_use]
pub fn newest_format() -> u32 {
    NEWEST
}

#[cfg(feature = "rare")]
pub use simulation::{newest_format, simulate_newest_format};

#[cfg(feature = "rare")]
mod simulation {
    use std::cell::Cell;

    thread_local! {
        static NEWEST: Cell<u32> = const { Cell::new(super::NEWEST) };
    }

    /// The newest format that the current node reads: 4, unless it simulates an older release.
    #[must_use]
    pub fn newest_format() -> u32 {
        NEWEST.get()
    }

    /// Lets all nodes on this thread behave like the last release that reads no format after `format`. Returns the
    /// previous value.
    pub fn simulate_newest_format(format: u32) -> u32 {
        NEWEST.replace(format)
    }
}
