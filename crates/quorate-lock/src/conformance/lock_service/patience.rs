//! Time limits of which a stall of the test's machine uses up only a small part, however long it lasts.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use tokio::time::sleep;

/// How long the suite waits for something that a correct service does within a few seconds.
pub(super) const PATIENCE: Duration = Duration::from_secs(20);

pub(super) const POLL: Duration = Duration::from_millis(200);

/// The most that one attempt of [`eventually`] counts.
const ATTEMPT_MAX: Duration = Duration::from_secs(1);

/// Returns the output of `future`, or `None` after `limit`. The time is counted in short sleeps.
pub(super) async fn within<T>(limit: Duration, future: impl Future<Output = T>) -> Option<T> {
    let expired = async {
        for _ in 0..limit.as_millis() / POLL.as_millis() {
            sleep(POLL).await;
        }
    };
    tokio::select! {
        biased;
        output = future => Some(output),
        () = expired => None,
    }
}

/// Repeats `attempt` until it returns a value. Fails with `rule` after [`PATIENCE`], or later if the attempts are slow.
pub(super) async fn eventually<T, F>(rule: &str, attempt: impl Fn() -> F) -> Result<T, String>
where
    F: Future<Output = Result<Option<T>, String>>,
{
    let mut waited = Duration::ZERO;
    while waited < PATIENCE {
        let began = BootClock.now();
        if let Some(value) = attempt().await? {
            return Ok(value);
        }
        sleep(POLL).await;
        waited += BootClock.now().since(began).clamp(POLL, ATTEMPT_MAX);
    }
    Err(rule.to_owned())
}
