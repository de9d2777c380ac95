//! The wall clock and the entropy of the operating system, for drivers.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use crate::rng::Rng;

/// The time since 1970 on the wall clock. The clock can jump at any time, even backwards.
#[must_use]
pub fn since_1970() -> Duration {
    #[cfg(feature = "simulated")]
    if let Some(date) = crate::system::simulated::of_machine(|machine| machine.since_1970) {
        return date;
    }
    crate::system::paused_clock::read().map_or_else(real_since_1970, |paused| paused.since_1970)
}

pub(crate) fn real_since_1970() -> Duration {
    #[expect(clippy::disallowed_methods, reason = "a driver may read the clock")]
    let now = std::time::SystemTime::now();
    now.duration_since(std::time::UNIX_EPOCH).unwrap_or_default()
}

/// A random number from the operating system, for timers, names and numbers that need not be secret.
#[must_use]
pub fn entropy() -> u64 {
    #[cfg(feature = "simulated")]
    if let Some(drawn) = crate::system::simulated::of_machine(|machine| machine.rng.next_u64()) {
        return drawn;
    }
    // The standard library seeds its hash maps from the randomness of the system, which is sufficient here.
    Rng::seeded(RandomState::new().hash_one(0)).next_u64()
}
