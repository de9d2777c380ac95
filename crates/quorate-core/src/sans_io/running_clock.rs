//! [`RunningClock`]: measures only the time in which a node was running.

use std::time::Duration;

use crate::time::Instant;

/// A clock that skips the stalls of its own node, such as a paused process or a wait for a CPU.
///
/// A node that doesn't run can't hear anything, so that time says nothing about its peers or its disk. The owner of
/// this clock [advances](Self::advance) it regularly, and a longer gap than expected counts as a stall.
///
/// Use it only to detect failures. A lease or a lock must expire by the real clock, because other nodes keep running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunningClock {
    gap_max: Duration,
    advanced_at: Instant,
    skipped: Duration,
}

impl RunningClock {
    /// A clock that shows `now`, and moves by at most `gap_max` between two calls of [`advance`](Self::advance).
    #[must_use]
    pub const fn new(now: Instant, gap_max: Duration) -> Self {
        Self { gap_max, advanced_at: now, skipped: Duration::ZERO }
    }

    /// What this clock shows at the real time `now`.
    #[must_use]
    pub fn at(&self, now: Instant) -> Instant {
        let counted = now.min(self.advanced_at + self.gap_max).since(Instant::ZERO);
        Instant::ZERO + counted.saturating_sub(self.skipped)
    }

    /// Records that the node is running at `now`, and returns what this clock shows.
    pub fn advance(&mut self, now: Instant) -> Instant {
        let shown = self.at(now);
        self.skipped = now.since(shown);
        self.advanced_at = now;
        shown
    }

    /// The real time by which to call [`advance`](Self::advance) again. It leaves a margin for a late timer.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.advanced_at + self.gap_max / 4 * 3
    }

    /// The total time that this clock has skipped, and so how far it is behind the real one.
    #[must_use]
    pub const fn skipped(&self) -> Duration {
        self.skipped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_excess_of_a_long_gap_is_skipped() {
        let at = Instant::from_millis;
        let mut clock = RunningClock::new(at(1_000), Duration::from_millis(100));
        assert_eq!(clock.advance(at(1_100)), at(1_100));
        assert_eq!(clock.at(at(3_000)), at(1_200));
        assert_eq!(clock.advance(at(4_000)), at(1_200));
        assert_eq!(clock.advance(at(4_030)), at(1_230));
        assert_eq!(clock.skipped(), Duration::from_millis(2_800));
        assert_eq!(clock.deadline(), at(4_105));
    }
}
