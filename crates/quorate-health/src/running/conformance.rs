//! The suite that every [`Checker`] must pass.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::Checker;
use crate::status::HealthStatus;

/// Checks a [`Checker`] whose component works at first. The suite calls `set_working(false)`, which must break the
/// component, for example by stopping a server, and later `set_working(true)`, which must repair it.
///
/// # Errors
///
/// Returns the first rule that the checker breaks. The checker has 30 s to notice each change.
pub async fn check_checker(
    checker: &impl Checker,
    mut set_working: impl AsyncFnMut(bool),
) -> Result<(), String> {
    becomes(checker, true, "a working component must be reported as healthy").await?;
    // A check is dropped at its timeout, which must not affect the next one.
    for _ in 0..20 {
        tokio::select! {
            biased;
            _ = checker.check() => {}
            () = std::future::ready(()) => {}
        }
    }
    becomes(checker, true, "a cancelled check must not affect later ones").await?;
    set_working(false).await;
    becomes(checker, false, "a broken component must not be reported as healthy").await?;
    set_working(true).await;
    becomes(checker, true, "a repaired component must be reported as healthy again").await
}

async fn becomes(checker: &impl Checker, is_healthy: bool, rule: &str) -> Result<(), String> {
    let mut last = None;
    let reached = async {
        loop {
            // As in a running check, no response in time counts as a failure.
            last = timeout(CHECK_TIMEOUT, checker.check()).await.ok();
            if last.as_ref().is_some_and(|finding| finding.status == HealthStatus::Healthy)
                == is_healthy
            {
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, reached).await.map_err(|_| format!("{rule}, but the last result is {last:?}"))
}

/// The default timeout of a check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const PATIENCE: Duration = Duration::from_secs(30);
