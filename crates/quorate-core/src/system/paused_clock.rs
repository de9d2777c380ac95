//! Lets the clocks of a thread follow the paused clock of its async runtime, for the tests of a service.

use std::cell::Cell;
use std::time::{self, Duration};

use crate::system::platform_clock::nanos_since_boot;
use crate::system::wall_clock_and_entropy::real_since_1970;
use crate::time::Instant;

/// The runtime's clock, and what the real clocks showed at one moment.
#[derive(Clone, Copy)]
struct Anchor {
    runtime_clock: fn() -> time::Instant,
    at: time::Instant,
    real: Reading,
}

#[derive(Clone, Copy)]
pub(crate) struct Reading {
    pub(crate) now: Instant,
    pub(crate) since_1970: Duration,
}

thread_local! {
    static ANCHOR: Cell<Option<Anchor>> = const { Cell::new(None) };
}

/// From now on, [`BootClock`](crate::BootClock) and [`since_1970`](crate::since_1970) follow `runtime_clock` on this thread
/// whenever that differs from the real time. A runtime whose clock can be paused has only one thread.
pub fn follow_paused_clock(runtime_clock: fn() -> time::Instant) {
    if ANCHOR.get().is_none() {
        let at = real_now();
        let now = Instant::from_nanos(nanos_since_boot());
        let real = Reading { now, since_1970: real_since_1970() };
        ANCHOR.set(Some(Anchor { runtime_clock, at, real }));
    }
}

/// Whether this thread follows a clock that has been paused.
#[must_use]
pub fn is_clock_paused() -> bool {
    !crate::internal::is_simulated() && read().is_some()
}

/// `None` if the real clocks apply.
#[inline]
pub(crate) fn read() -> Option<Reading> {
    let Anchor { runtime_clock, at, real } = ANCHOR.get()?;
    // A clock that was never paused is the real one, so it lies between these readings however long they take.
    let before = real_now();
    let shown = runtime_clock();
    if (before..=real_now()).contains(&shown) {
        return None;
    }
    // The clock may have been paused before the anchor was set.
    let ahead = shown.saturating_duration_since(at);
    let behind = at.saturating_duration_since(shown);
    Some(Reading {
        now: Instant::ZERO + (real.now.since(Instant::ZERO) + ahead).saturating_sub(behind),
        since_1970: (real.since_1970 + ahead).saturating_sub(behind),
    })
}

#[expect(clippy::disallowed_methods, reason = "a driver may read the clock")]
fn real_now() -> time::Instant {
    time::Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_runtime_clock_that_is_real_changes_nothing() {
        follow_paused_clock(real_now);
        assert!((0..10_000).all(|_| read().is_none()));
    }
}
