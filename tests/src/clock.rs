//! The clock of the harness, and waits for conditions.

use std::time::{Duration, Instant};

/// The current time.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the harness watches real processes")]
pub fn now() -> Instant {
    Instant::now()
}

/// The deadline for expected events. A correct cluster never reaches it, even on a slow machine.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Polls `condition` until it returns a value; `None` after `deadline`.
///
/// The pause between two checks grows from 5 to 100 ms, so that long waits leave the CPU to other tests.
#[expect(clippy::disallowed_methods, reason = "a pause between two checks, not a fixed wait")]
pub fn wait_until<T>(deadline: Duration, mut condition: impl FnMut() -> Option<T>) -> Option<T> {
    let begun = now();
    loop {
        if let Some(found) = condition() {
            return Some(found);
        }
        let waited = now() - begun;
        if waited >= deadline {
            return None;
        }
        std::thread::sleep((waited / 10).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);
