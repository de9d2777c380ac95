//! Format versions of the journal: which ones this release reads, and when it switches to the next.
//!
//! A journal keeps its format when a newer release starts on it, so that the older release can
//! still be started again. The first record that needs a newer format
//! ([`Record::format`](quorate_core::Record::format)) begins a segment, and the head of that
//! segment names the format.
//!
//! Format 5 exists only on the disk. It has the bytes of format 4, and tells older releases that the state is too large
//! for them.

use quorate_core::internal::{DATA_FORMATS, FORMAT_4_STATE_BYTES_MAX, LARGE_STATE_FORMAT};

/// The format of a new journal.
pub(crate) const FIRST: u32 = 2;

/// Whether this release reads files of the format `version`.
pub(crate) fn reads(version: u32) -> bool {
    DATA_FORMATS.contains(&version)
}

/// The format of the files for a state of `bytes` that is encoded in `format`.
pub(crate) const fn of_state(bytes: u64, format: u32) -> u32 {
    let has_outgrown = bytes > FORMAT_4_STATE_BYTES_MAX && format < LARGE_STATE_FORMAT;
    if has_outgrown { LARGE_STATE_FORMAT } else { format }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_2_to_5_are_read() {
        assert_eq!((0..9).filter(|version| reads(*version)).collect::<Vec<_>>(), [2, 3, 4, 5]);
    }

    #[test]
    fn a_snapshot_keeps_its_format_up_to_1_gib() {
        assert_eq!([of_state(0, 3), of_state(1 << 30, 4), of_state((1 << 30) + 1, 4)], [3, 4, 5]);
        assert_eq!(of_state(2 << 30, 6), 6, "a later format must not pass as format 5");
    }
}
