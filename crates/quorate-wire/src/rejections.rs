//! Counts refused frames by reason.

use std::collections::BTreeMap;

use crate::frame::FrameError;

/// The number of refused frames, by reason.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rejections {
    /// Bounded, because the reasons are constants of this crate.
    counts: BTreeMap<&'static str, u64>,
}

impl Rejections {
    /// Counts a refused frame.
    pub fn frame(&mut self, error: &FrameError) {
        self.count(error.reason());
    }

    /// Counts a valid frame with an invalid body.
    pub fn body(&mut self) {
        self.count("bad_body");
    }

    fn count(&mut self, reason: &'static str) {
        let count = self.counts.entry(reason).or_default();
        *count = count.saturating_add(1);
    }

    /// The reasons and their counts, ordered by reason.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.counts.iter().map(|(reason, count)| (*reason, *count))
    }

    /// The total number of refused frames.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.counts.values().fold(0, |sum, count| sum.saturating_add(*count))
    }
}
