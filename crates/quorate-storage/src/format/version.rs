//! Format versions of the journal: which ones this release reads, and when it switches to the next.
//!
//! A journal keeps its format when a newer release starts on it, so that the older release can
//! still be started again. The first record that needs a newer format
//! ([`Record::format`](quorate_core::Record::format)) begins a segment, and the head of that
//! segment names the format.

use quorate_core::newest_format;

/// The format of a new journal.
pub(crate) const FIRST: u32 = 2;

/// Whether this release reads files of the format `version`.
pub(crate) fn reads(version: u32) -> bool {
    (FIRST..=newest_format()).contains(&version)
}
