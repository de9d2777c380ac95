//! [`ScanPace`]: bounds the share of the database's time that a cleanup spends on scanning a whole table.
//!
//! Beside a long snapshot, such as that of `pg_dump`, tables fill with dead rows, and each scan takes longer.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

#[derive(Debug)]
pub(crate) struct ScanPace {
    pause_min: Duration,
    due: Mutex<Instant>,
}

impl ScanPace {
    pub(crate) fn new(pause_min: Duration) -> Self {
        Self { pause_min, due: Mutex::new(Instant::now()) }
    }

    /// Begins a scan if one is due, and returns the time to pass to [`end`](Self::end).
    pub(crate) fn try_begin(&self) -> Option<Instant> {
        let now = Instant::now();
        let mut due = self.due.lock();
        if now < *due {
            return None;
        }
        *due = now + PAUSE_MAX;
        Some(now)
    }

    pub(crate) fn end(&self, began: Instant) {
        let pause = (began.elapsed() * PAUSE_FACTOR).clamp(self.pause_min, PAUSE_MAX);
        *self.due.lock() = Instant::now() + pause;
    }
}

const PAUSE_FACTOR: u32 = 50;
const PAUSE_MAX: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_scan_is_followed_by_a_long_pause() {
        let pace = ScanPace::new(Duration::from_secs(2));
        for (took_ms, pause_ms) in [(1, 2_000), (200, 10_000), (4_000, 30_000)] {
            let began = pace.try_begin().expect("it is due");
            advance(Duration::from_millis(took_ms)).await;
            assert_eq!(pace.try_begin(), None, "one is running");
            pace.end(began);
            advance(Duration::from_millis(pause_ms - 1)).await;
            assert_eq!(pace.try_begin(), None);
            advance(Duration::from_millis(1)).await;
        }
    }
}
