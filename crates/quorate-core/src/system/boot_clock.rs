//! The monotonic clock of a machine, which includes suspend.

use crate::time::{Clock, Instant};

/// The time since the machine booted, including suspend.
///
/// A lease must expire while a laptop sleeps. Linux's ordinary monotonic clock stops in suspend, so
/// `CLOCK_BOOTTIME` is used there; Darwin's monotonic clock includes suspend. While a host pauses a
/// virtual machine, this clock may stop, and guarantees that rest on clocks do not hold.
///
/// On Windows the origin is arbitrary, so the times of two processes cannot be compared.
#[derive(Debug, Clone, Copy, Default)]
pub struct BootClock;

impl BootClock {
    /// Returns the clock. All instances show the same time.
    #[must_use]
    pub const fn new() -> Self {
        Self
    }
}

impl Clock for BootClock {
    fn now(&self) -> Instant {
        #[cfg(feature = "simulated")]
        if let Some(now) = crate::system::simulated::of_machine(|machine| machine.now) {
            return now;
        }
        if let Some(paused) = crate::system::paused_clock::read() {
            return paused.now;
        }
        Instant::from_nanos(crate::system::platform_clock::nanos_since_boot())
    }
}
