//! [`Settling`]: turns the results of a health check into what a member reports to the plan.

use std::time::Duration;

use quorate_core::Instant;

/// The recent health of this process.
#[derive(Debug)]
pub(super) struct Settling {
    passes: bool,
    /// When the result last changed, or the member entered the plan.
    since: Instant,
    observed_at: Instant,
    /// Grows while the check fails, up to [`SETTLE_AFTER`], and shrinks more slowly while it passes. So a brief recovery
    /// doesn't restart the count.
    strain: Duration,
    /// How often the check has begun to fail since there was no strain.
    failures: u32,
}

impl Settling {
    pub(super) const fn new(now: Instant) -> Self {
        Self { passes: true, since: now, observed_at: now, strain: Duration::ZERO, failures: 0 }
    }

    /// The member is new to the plan.
    pub(super) const fn restart(&mut self, now: Instant) {
        self.since = now;
    }

    /// Notes whether the check `passes` now, and returns whether that is a change.
    pub(super) fn observe(&mut self, passes: bool, now: Instant) -> bool {
        let elapsed = now.since(std::mem::replace(&mut self.observed_at, now));
        if self.passes {
            self.strain = self.strain.saturating_sub(elapsed / RECOVERY_SLOWDOWN);
            if self.strain.is_zero() {
                self.failures = 0;
            }
        } else {
            self.strain = (self.strain + elapsed).min(SETTLE_AFTER);
        }
        if passes == self.passes {
            return false;
        }
        self.passes = passes;
        self.since = now;
        self.failures = self.failures.saturating_add(u32::from(!passes));
        true
    }

    /// A check that has failed repeatedly is flapping, and counts only once its strain is gone.
    pub(super) const fn is_healthy(&self) -> bool {
        self.passes && self.failures <= 1
    }

    /// Whether a healthy member may get jobs from the others, or an unhealthy one must give its own up.
    pub(super) fn is_settled(&self) -> bool {
        if self.is_healthy() {
            self.observed_at.since(self.since) >= SETTLE_AFTER
        } else {
            self.strain >= SETTLE_AFTER
        }
    }
}

/// It is also the default interval of a health check, within which a shared cause reaches all members.
const SETTLE_AFTER: Duration = Duration::from_secs(10);

/// The full strain lasts a minute. A check that fails for more than a seventh of the time builds it up.
const RECOVERY_SLOWDOWN: u32 = 6;
