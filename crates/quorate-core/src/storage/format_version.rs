//! The format versions of the log, the journal and snapshots.

use std::ops::RangeInclusive;

use crate::storage::snapshot::Snapshot;

/// The newest format of the log in this build.
pub const NEWEST_FORMAT: u32 = 4;

/// The format of files whose state has outgrown format 4. It exists only on the disk, so the log skips this number.
pub const LARGE_STATE_FORMAT: u32 = 5;

const _: () = assert!(
    NEWEST_FORMAT != LARGE_STATE_FORMAT,
    "released nodes read format 5 as format 4 with a large state: the next format is 6"
);

const _: () = assert!(
    NEWEST_FORMAT as u8 == Snapshot::FORMAT_4[7],
    "a snapshot names its format in a marker: add one, and extend each use of `Snapshot::FORMAT_4`"
);

/// The formats of data directories and backups that this release reads.
pub const DATA_FORMATS: RangeInclusive<u32> =
    2..=if NEWEST_FORMAT > LARGE_STATE_FORMAT { NEWEST_FORMAT } else { LARGE_STATE_FORMAT };

/// The formats of the log after `format` that this build reads, in order.
pub fn formats_after(format: u32) -> impl Iterator<Item = u32> {
    (format + 1..=NEWEST_FORMAT).filter(|format| *format != LARGE_STATE_FORMAT)
}
