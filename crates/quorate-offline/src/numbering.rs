//! [`Numbering`]: where the terms, log indexes and revisions of a recovered cluster continue.
//!
//! A backup can't know how often it was restored, so only the clock can order two recoveries. Numbers continue at the Unix
//! time in microseconds, which rises faster than a cluster writes.

use crate::error::OfflineError;

/// More terms than the lost nodes can have had: 2^32.
pub(crate) const TERM_STRIDE: u64 = 1 << 32;

/// More entries than the lost nodes can have had: 2^40, which takes a cluster years.
pub(crate) const INDEX_STRIDE: u64 = 1 << 40;

/// A number from 2^50 on comes from the clock.
pub(crate) const CLOCK_MIN: u64 = 1 << 50;

#[derive(Clone, Copy)]
pub(crate) enum Numbering {
    /// If the clock is behind the data, the numbers rise by a stride, and by one more for each `earlier` recovery.
    Persistent { earlier: u32 },
    /// The cluster may lose all its data. Its successor then starts from the clock, so indexes must not get ahead of it.
    Ephemeral,
}

impl Numbering {
    /// The first log index or revision after `last`.
    pub(crate) fn index_after(self, last: u64, now: u64) -> Result<u64, OfflineError> {
        match self {
            Self::Persistent { earlier } => after(last, now, INDEX_STRIDE, earlier),
            Self::Ephemeral => Ok(now.max(last + 1)),
        }
    }

    pub(crate) fn term_after(self, last: u64, now: u64) -> Result<u64, OfflineError> {
        match self {
            Self::Persistent { earlier } => after(last, now, TERM_STRIDE, earlier),
            Self::Ephemeral => raised(last, TERM_STRIDE, 0),
        }
    }
}

fn after(last: u64, now: u64, stride: u64, earlier: u32) -> Result<u64, OfflineError> {
    let raised = raised(last, stride, earlier)?;
    // A stride on top of a recent time would get ahead of the clock, and so of the next recovery.
    let is_past_time = (CLOCK_MIN..now).contains(&last);
    Ok(if is_past_time { now } else { now.max(raised) })
}

/// A number above `last`, and above all numbers of `earlier` recoveries that used strides.
///
/// The first recovery adds a bit more than one `stride`, and each further one at most one more. So
/// `earlier + 2` strides exceed them all, with a spare stride for the numbers used since.
fn raised(last: u64, stride: u64, earlier: u32) -> Result<u64, OfflineError> {
    let named = if earlier == 0 { 0 } else { u64::from(earlier) + 2 };
    let next = last.saturating_add(stride).max(stride.saturating_mul(named));
    // Leave enough numbers for the new cluster.
    if next < u64::MAX / 4 { Ok(next) } else { Err(OfflineError::Spent) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_follow_the_clock_unless_it_is_behind_the_data() {
        let today = 1_800_000_000_000_000;
        for (last, now, earlier, next) in [
            (7, today, 0, today),
            (7, today, 1_024, today),
            (today - 9, today, 0, today),
            (today, today - 9, 0, today + (1 << 40)),
            (7, 60, 0, 7 + (1 << 40)),
            (7, 60, 3, 5 << 40),
        ] {
            assert_eq!(Numbering::Persistent { earlier }.index_after(last, now).unwrap(), next);
        }
    }
}
