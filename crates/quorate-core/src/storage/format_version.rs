//! The format versions of the log, the journal and snapshots that the current node reads. In tests of rolling upgrades,
//! a node can behave like an older release.

use std::ops::RangeInclusive;

use crate::storage::snapshot::Snapshot;

/// The newest format of the log in this build.
const NEWEST: u32 = 4;

/// The format of files whose state has outgrown format 4. It exists only on the disk, so the log skips this number.
pub const LARGE_STATE_FORMAT: u32 = 5;

const _: () = assert!(
    NEWEST != LARGE_STATE_FORMAT,
    "released nodes read format 5 as format 4 with a large state: the next format is 6"
);

const _: () = assert!(
    NEWEST as u8 == Snapshot::FORMAT_4[7],
    "a snapshot names its format in a marker: add one, and extend each use of `Snapshot::FORMAT_4`"
);

/// The formats of data directories and backups that this release reads.
pub const DATA_FORMATS: RangeInclusive<u32> =
    2..=if NEWEST > LARGE_STATE_FORMAT { NEWEST } else { LARGE_STATE_FORMAT };

/// The formats of the log after `format` that the current node reads, in order.
pub fn formats_after(format: u32) -> impl Iterator<Item = u32> {
    (format + 1..=newest_format()).filter(|format| *format != LARGE_STATE_FORMAT)
}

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

#[cfg(all(test, feature = "rare"))]
mod tests {
    use super::*;

    #[test]
    fn the_log_goes_from_format_4_to_format_6() {
        simulate_newest_format(7);
        assert_eq!(Vec::from_iter(formats_after(2)), [3, 4, 6, 7]);
    }
}
