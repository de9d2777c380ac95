//! Timers on the clock of a node.

use std::pin::Pin;
use std::time::Duration;

use quorate_core::{Clock, Instant};
use tokio::time::Sleep;

/// Sleeps until `due` on `clock`; returns at once if `due` is past. Cancel safe.
///
/// Tokio's timers stop while the machine is suspended. This function therefore sleeps at most 0.5 s
/// at a time, and returns at most 0.5 s late after a resume.
pub async fn sleep_until(clock: &impl Clock, due: Instant) {
    loop {
        let left = due.since(clock.now());
        if left.is_zero() {
            return;
        }
        tokio::time::sleep(left.min(SLEEP_MAX)).await;
    }
}

/// A timer for a deadline that changes with each iteration of a loop.
///
/// Each new tokio timer that is earlier than all others costs a system call. Therefore a timer is
/// kept if it fires early enough. It may fire too early; the loop then runs once with nothing to
/// do.
pub(crate) struct DeadlineTimer {
    sleep: Pin<Box<Sleep>>,
    /// When the timer fires; [`Instant::ZERO`] if it is not set.
    fires_at: Instant,
}

impl DeadlineTimer {
    pub(crate) fn new() -> Self {
        Self { sleep: Box::pin(tokio::time::sleep(SLEEP_MAX)), fires_at: Instant::ZERO }
    }

    /// Returns at `due` on `clock` or earlier, at once if `due` is past. Like [`sleep_until`] it
    /// may be 0.5 s late after a suspend. Cancel-safe: the timer stays set.
    pub(crate) async fn wait(&mut self, clock: &impl Clock, due: Instant) {
        let now = clock.now();
        let left = due.since(now).min(SLEEP_MAX);
        if left.is_zero() {
            return;
        }
        let has_fired = self.fires_at <= now;
        if has_fired || due < self.fires_at {
            self.fires_at = now + left;
            self.sleep.as_mut().reset(tokio::time::Instant::now() + left);
        }
        self.sleep.as_mut().await;
        self.fires_at = Instant::ZERO;
    }
}

/// The longest sleep without reading the boot clock.
const SLEEP_MAX: Duration = Duration::from_millis(500);
