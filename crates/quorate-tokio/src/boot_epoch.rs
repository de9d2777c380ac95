//! Derives a boot epoch from the wall clock, so that it needs no stored state.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::{BootEpoch, since_1970};

/// The Unix time of 2025-01-01.
const YEAR_2025: Duration = Duration::from_secs(1_735_689_600);

/// A boot epoch from the wall clock: quarters of a second since 2025.
///
/// Later starts get higher epochs without any stored state, unless the clock is set back. The value
/// fits 32 bits until 2059, which keeps it short on the wire. Two calls in one process never return
/// the same epoch. A node that stores its last epoch should use the higher of this value and the
/// stored one plus 1.
#[must_use]
pub fn boot_by_clock() -> BootEpoch {
    static LAST: AtomicU64 = AtomicU64::new(0);
    let since_2025 = since_1970().saturating_sub(YEAR_2025);
    let quarters = u64::try_from(since_2025.as_millis() / 250).unwrap_or(u64::MAX / 2);
    #[cfg(feature = "simulated")]
    if crate::simulated::SimulatedHost::current().is_some() {
        // The processes of a simulation share this static.
        return BootEpoch(quarters);
    }
    let next = |last: u64| Some(quarters.max(last + 1));
    let last = LAST.try_update(Ordering::Relaxed, Ordering::Relaxed, next).unwrap_or(0);
    BootEpoch(quarters.max(last + 1))
}
