//! [`ChangeHints`]: waits for changes, and falls back to polling while the store cannot report them.

use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, Instant, LockService, Unanswered};
use tokio::time::{sleep, timeout};

/// Calls [`LockService::changed`] for a caller that reads the store after each wait.
///
/// A notification only tells the caller to read sooner. A store's watches can fail while its reads and locks work, and
/// that must not keep a standby from taking over. If watches hang instead of failing, an operator's command can take
/// 75 s to be noticed.
#[derive(Debug, Default)]
pub struct ChangeHints {
    outage: Mutex<Option<Outage>>,
}

/// A series of failed waits.
#[derive(Debug)]
struct Outage {
    since: Instant,
    warn_at: Instant,
}

impl ChangeHints {
    /// Returns when it is time to read again, with the value of `seen` for the next call. A wait that fails or hangs
    /// becomes a pause and returns 0, because the old position may be the cause. This is cancel safe.
    ///
    /// # Errors
    ///
    /// Only [`Unanswered::Stopped`].
    pub async fn wait(
        &self,
        service: &impl LockService,
        prefix: &str,
        seen: u64,
        wait: Duration,
    ) -> Result<u64, Unanswered> {
        let end = BootClock.now() + wait;
        let limit = if wait.is_zero() { AT_ONCE } else { wait.saturating_add(wait / 2) };
        let late = |_| Err(Unanswered::Unknown(format!("no response within {limit:?}")));
        match timeout(limit, service.changed(prefix, seen, wait)).await.unwrap_or_else(late) {
            Ok(next) => {
                // A call with 0 can succeed without a watch.
                if seen != 0 {
                    *self.outage.lock() = None;
                }
                Ok(next)
            }
            Err(Unanswered::Stopped) => Err(Unanswered::Stopped),
            Err(error) => {
                let pause = self.failed(prefix, &error);
                sleep(pause.min(end.since(BootClock.now()))).await;
                Ok(0)
            }
        }
    }

    /// Notes a failure, and returns a pause that grows with the outage.
    fn failed(&self, prefix: &str, error: &Unanswered) -> Duration {
        let now = BootClock.now();
        let mut outage = self.outage.lock();
        let outage = outage.get_or_insert(Outage { since: now, warn_at: now + WARN_AFTER });
        if now >= outage.warn_at {
            tracing::warn!(?prefix, %error, "cannot watch the store for changes; polling instead");
            outage.warn_at = now + WARN_EVERY;
        }
        now.since(outage.since).clamp(PAUSE_MIN, PAUSE_MAX)
    }
}

/// How long a call may take that should not wait at all.
const AT_ONCE: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);
const WARN_AFTER: Duration = Duration::from_secs(3);
const WARN_EVERY: Duration = Duration::from_secs(60);
