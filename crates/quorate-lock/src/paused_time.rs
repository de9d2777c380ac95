//! Locks and jobs under tokio's paused clock, which the tests of a service use.

use std::time::Duration;

use quorate_core::internal::{follow_paused_clock, is_clock_paused};

/// Makes the leases and schedules on this thread run on tokio's clock if that is paused. Stores in memory call it.
pub fn follow_tokio_clock() {
    follow_paused_clock(|| tokio::time::Instant::now().into_std());
}

/// The interval of a check for something that a test in memory never has: a suspend, a jump of the clock, a crash, an
/// outage or a lost notification. Under a paused clock it is an hour, so that days pass in milliseconds.
#[must_use]
pub fn check_interval(in_production: Duration) -> Duration {
    if is_clock_paused() { Duration::from_secs(3600) } else { in_production }
}
