//! [`Time`]: the hybrid logical clock that orders writes, even if some wall clocks are wrong.

use std::time::Duration;

use quorate_core::mutant;

/// When a write was made. Of two writes under one key, the one with the later time wins.
///
/// A clock that is years ahead must not decide the order for years. The next write therefore takes a rank above that of
/// the wrong time, and takes its stamp from the correct clock again. From then on the rank is equal on all masters, and
/// the stamps decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Time {
    /// Equal to `stamp`, unless the writer had seen a rank ahead of its clock. In microseconds, as `stamp`.
    pub(crate) rank: u64,
    /// The wall clock of the writer.
    pub(crate) stamp: u64,
}

impl Time {
    /// The time whose stamp equals `rank`. Other times of that rank may be earlier or later.
    pub(crate) const fn of_rank(rank: u64) -> Self {
        Self { rank, stamp: rank }
    }

    /// The time of a new write, given that `self` is the latest time that the writer has seen. It is always later.
    pub(crate) fn next(self, wall: u64) -> Self {
        let Self { rank, stamp } = self;
        if wall > rank {
            Self::of_rank(wall)
        } else if mutant!("merged-wrong-clock-decides") {
            Self::of_rank(rank.saturating_add(1))
        } else if is_ahead(stamp, wall) {
            Self { rank: rank.saturating_add(1), stamp: wall }
        } else {
            // The microsecond in between is reserved for `Cell::adopt`.
            Self { rank, stamp: wall.max(stamp.saturating_add(2)) }
        }
    }
}

/// Whether a clock that shows `stamp` is too far ahead, assuming that `wall` is correct.
pub(crate) const fn is_ahead(stamp: u64, wall: u64) -> bool {
    stamp.saturating_sub(wall) > AHEAD_MAX.as_micros() as u64
}

/// How far correct clocks may differ. NTP keeps them within 1 s.
const AHEAD_MAX: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MINUTE: u64 = 60_000_000;

    proptest! {
        #[test]
        fn g5_a_write_is_later_than_all_that_its_master_has_seen(
            rank in 0..9 * MINUTE, behind in 0..9 * MINUTE, wall in 0..9 * MINUTE
        ) {
            let seen = Time { rank, stamp: rank.saturating_sub(behind) };
            prop_assert!(seen.next(wall) > seen);
        }

        #[test]
        fn g9_the_right_clocks_decide_again_after_a_wrong_one(
            wrong in 2 * MINUTE.., walls in proptest::collection::vec(0..MINUTE, 1..9), last in 0..MINUTE
        ) {
            // Both masters have seen the wrong time, and then write while they are apart.
            let seen = Time::of_rank(wrong / 2);
            let mut walls = walls;
            walls.sort_unstable();
            walls.dedup();
            let first = walls.iter().fold(seen, |time, wall| time.next(*wall));
            let second = seen.next(last);
            prop_assert_eq!(first.cmp(&second), walls[walls.len() - 1].cmp(&last));
        }
    }
}
