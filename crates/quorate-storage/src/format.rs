//! Format versions of the journal: which ones this release reads, and when it switches to the next.
//!
//! A journal keeps its format when a newer release starts on it, so that the older release can
//! still be started again. The first record that needs a newer format ([`Record::format`]) begins a
//! segment, and the head of that segment names the format.

use quorate_core::{Record, mutant, newest_format};

use crate::error::WriteError;
use crate::journal::Journal;

/// The format of a new journal.
pub(crate) const FIRST: u32 = 2;

/// Whether this release reads files of the format `version`.
pub(crate) fn reads(version: u32) -> bool {
    (FIRST..=newest_format()).contains(&version)
}

impl Journal {
    /// Begins a segment of a newer format if `record` needs it.
    pub(crate) fn switch_format(&mut self, record: &Record) -> Result<(), WriteError> {
        let before = self.format;
        let needed = record.format();
        if needed <= before || needed > newest_format() || mutant!("journal-keeps-format") {
            return Ok(());
        }
        self.format = needed;
        self.change_segment(self.batch.len()).inspect_err(|_| self.format = before)
    }
}
