//! Records when the node's loop did not run, and logs that.

use std::time::Duration;

use quorate_core::Instant;

/// Even an idle loop runs more often.
const TURN_EVERY: Duration = quorate_tokio::IDLE_MAX.saturating_add(Duration::from_millis(200));

/// A crowded host can stall a node several times a second. Within this time, only a longer stall is logged.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// The stalls of the node's loop.
#[derive(Debug)]
pub(super) struct Stalls {
    last_turn: Instant,
    /// When the loop last resumed after more than [`TURN_EVERY`].
    resumed_at: Instant,
    /// What the election's clock had skipped by the last turn. `None` before the first turn, because the time for
    /// replaying the log is no stall.
    skipped: Option<Duration>,
    total: Duration,
    /// The end and the length of the last stall that was logged.
    logged: Option<(Instant, Duration)>,
}

impl Stalls {
    pub(super) const fn new(now: Instant) -> Self {
        Self { last_turn: now, resumed_at: now, skipped: None, total: Duration::ZERO, logged: None }
    }

    /// Records a turn of the loop, by which the election's clock has `skipped` that much in total.
    pub(super) fn turned(&mut self, now: Instant, skipped: Duration) {
        let gap = now.since(self.last_turn);
        self.last_turn = now;
        if gap >= TURN_EVERY {
            self.resumed_at = now;
        }
        let lost = skipped - self.skipped.replace(skipped).unwrap_or(skipped);
        self.total += lost;
        let is_news =
            self.logged.is_none_or(|(at, length)| gap > length || now.since(at) >= LOG_EVERY);
        if !lost.is_zero() && is_news {
            self.logged = Some((now, gap));
            tracing::warn!(
                "this node did not run for {} ms, because its process was paused or short of CPU time, or its thread \
                 was busy. If that causes elections, see docs/guides/leadership.md#stalls",
                gap.as_millis()
            );
        }
    }

    pub(super) const fn total(&self) -> Duration {
        self.total
    }

    /// Whether the loop has kept running during the last `span`.
    pub(super) fn has_run_for(&self, now: Instant, span: Duration) -> bool {
        span >= TURN_EVERY
            && now.since(self.last_turn) < TURN_EVERY
            && now.since(self.resumed_at) > span
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalls_after_the_start_add_up_and_are_logged_at_a_limited_rate() {
        let mut stalls = Stalls::new(Instant::ZERO);
        for (now, skipped, total, logged_at) in [
            (9_000, 8_900, 0, None),
            (9_300, 9_100, 200, Some(9_300)),
            (9_500, 9_200, 300, Some(9_300)),
            (9_900, 9_500, 600, Some(9_900)),
            (30_000, 9_500, 600, Some(9_900)),
            (30_200, 9_600, 700, Some(30_200)),
        ] {
            stalls.turned(Instant::from_millis(now), Duration::from_millis(skipped));
            assert_eq!(stalls.total(), Duration::from_millis(total));
            assert_eq!(stalls.logged.map(|(at, _)| at), logged_at.map(Instant::from_millis));
        }
    }
}
