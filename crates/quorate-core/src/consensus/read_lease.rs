//! The timing of the leader's read lease: its length and the maximum clock drift, which all nodes must agree on.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The length of read leases and the maximum clock drift.
///
/// A leader serves reads from its own state for [`length`](Self::length). The next leader waits for
/// [`expires_after`](Self::expires_after) on its own clock. This is safe only if all nodes use the same values. Nodes
/// therefore compare them in the handshake, and a node that starts with new values first waits until the leases that it
/// acknowledged before have expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LeaseTiming {
    /// The length of a lease in nanoseconds; zero if leases are off.
    pub nanos: u64,
    /// How much faster one clock may run than another, in millionths.
    pub drift_millionths: u32,
}

impl LeaseTiming {
    /// Leases are off.
    pub const NONE: Self = Self { nanos: 0, drift_millionths: 0 };

    /// Leases of `length`, for clocks that drift apart by at most `drift_millionths`. If `length`
    /// is zero, leases are off and the drift is ignored. The longest length is 584 years.
    #[must_use]
    pub fn new(length: Duration, drift_millionths: u32) -> Self {
        if length.is_zero() {
            return Self::NONE;
        }
        let nanos = u64::try_from(length.as_nanos()).unwrap_or(u64::MAX);
        Self { nanos, drift_millionths }
    }

    /// The length of a lease on the leader's clock.
    #[must_use]
    pub const fn length(self) -> Duration {
        Duration::from_nanos(self.nanos)
    }

    /// The time after which a lease has expired, measured on the clock of *any* node.
    #[must_use]
    pub fn expires_after(self) -> Duration {
        if self.nanos == 0 {
            return Duration::ZERO;
        }
        let nanos =
            u128::from(self.nanos) * (1_000_000 + u128::from(self.drift_millionths)) / 1_000_000;
        // Rounded up, so that the lease has certainly expired.
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
            .saturating_add(Duration::from_nanos(1))
    }
}

impl fmt::Display for LeaseTiming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.nanos == 0 {
            return f.write_str("none");
        }
        write!(f, "{:?} with a drift of {} millionths", self.length(), self.drift_millionths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_for_a_lease_includes_the_clock_drift() {
        let over =
            |millis, drift| LeaseTiming::new(Duration::from_millis(millis), drift).expires_after();
        assert_eq!(over(100, 0), Duration::from_nanos(100_000_001));
        assert_eq!(over(100, 100_000), Duration::from_nanos(110_000_001));
        assert_eq!(over(0, 100_000), Duration::ZERO, "without leases there is no wait");
        let forever = LeaseTiming::new(Duration::MAX, 500_000).expires_after();
        assert_eq!(forever, Duration::from_nanos(u64::MAX).saturating_add(Duration::from_nanos(1)));
    }

    #[test]
    fn without_leases_the_drift_makes_no_difference() {
        assert_eq!(LeaseTiming::new(Duration::ZERO, 5), LeaseTiming::NONE);
        assert_eq!(LeaseTiming::NONE.to_string(), "none");
        let terms = LeaseTiming::new(Duration::from_millis(120), 10_000);
        assert_eq!(terms.to_string(), "120ms with a drift of 10000 millionths");
    }
}
