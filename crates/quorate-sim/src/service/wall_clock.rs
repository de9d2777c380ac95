//! [`WallClock`]: the wall clock of a simulated machine, which may be wrong.

use std::time::Duration;

use quorate_core::{Instant, Rng};
use quorate_sim_engine::internal::LocalClock;
use quorate_sim_engine::{Plan, Seat};

use super::fault_plan::Variant;

/// A wall clock that may start wrong and step in both directions, until the faults end.
#[derive(Debug, Clone)]
pub(super) struct WallClock {
    started: Duration,
    /// From each of these times on, the clock is off by the given number of nanoseconds.
    errors: Vec<(u64, i64)>,
}

impl WallClock {
    pub(super) fn new(started: Duration, plan: &Plan<()>, seat: Seat) -> Self {
        let mut rng = Rng::stream(plan.seed, &format!("wall clock {seat}"));
        let mut errors = Vec::new();
        if Variant::WrongClocks.is_in(plan) && rng.chance(600_000) {
            for step in 0..rng.between(1, 3) {
                let at = if step == 0 { 0 } else { rng.below(plan.calm_at.max(1)) };
                let most = [2, 90, 600][rng.index(3)] * 1_000_000_000;
                errors.push((at, rng.below(2 * most).cast_signed() - most.cast_signed()));
            }
            errors.sort_unstable();
            errors.push((plan.calm_at, 0));
        }
        Self { started, errors }
    }

    /// By how many nanoseconds the clock is ahead at `now`.
    pub(super) fn error(&self, now: Instant) -> i64 {
        self.errors.iter().rfind(|(at, _)| *at <= now.as_nanos()).map_or(0, |(_, error)| *error)
    }

    pub(super) fn since_1970(&self, now: Instant) -> Duration {
        let correct = self.started + now.since(LocalClock::new().show(0));
        let error = self.error(now);
        let by = Duration::from_nanos(error.unsigned_abs());
        if error < 0 { correct.saturating_sub(by) } else { correct + by }
    }
}
