//! The suite that every [`Checker`] must pass.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use tokio::time::{Instant, sleep, timeout};

use super::Checker;
use crate::status::{Finding, HealthStatus};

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
    for waits in [1; 20].into_iter().chain(2..=10) {
        cancel_check(checker, waits).await;
    }
    becomes(checker, true, "a cancelled check must not affect later ones").await?;
    set_working(false).await;
    becomes(checker, false, "a broken component must not be reported as healthy").await?;
    set_working(true).await;
    becomes(checker, true, "a repaired component must be reported as healthy again").await
}

/// Waits until [`STREAK`] checks in a row have the expected result.
async fn becomes(checker: &impl Checker, is_healthy: bool, rule: &str) -> Result<(), String> {
    let began = Instant::now();
    let mut streak = 0;
    let mut blocking_streak = 0;
    while streak < STREAK {
        let Checked { finding, has_blocked } = run_check(checker).await;
        blocking_streak = if has_blocked { blocking_streak + 1 } else { 0 };
        if blocking_streak == BLOCKING_STREAK {
            return Err(format!(
                "a check must not block its thread, but does so for {BLOCKS:?} or more"
            ));
        }
        let status = finding.as_ref().map(|finding| finding.status);
        if (status == Some(HealthStatus::Healthy)) == is_healthy {
            streak += 1;
        } else if began.elapsed() < PATIENCE {
            streak = 0;
        } else {
            return Err(format!(
                "{rule}, {STREAK} times in a row, but the last result is {finding:?}"
            ));
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

struct Checked {
    /// `None` after a timeout, which counts as a failure, as it does in a running check.
    finding: Option<Finding>,
    has_blocked: bool,
}

async fn run_check(checker: &impl Checker) -> Checked {
    let mut check = None;
    let mut has_blocked = false;
    let timed = poll_fn(|context| {
        let began = BootClock.now();
        let poll = check.get_or_insert_with(|| checker.check()).as_mut().poll(context);
        has_blocked |= BootClock.now().since(began) >= BLOCKS;
        poll
    });
    let finding = timeout(CHECK_TIMEOUT, timed).await.ok();
    Checked { finding, has_blocked }
}

/// Runs a check, and drops it once it has had to wait `waits` times.
async fn cancel_check(checker: &impl Checker, mut waits: u32) {
    let mut check = checker.check();
    let cancelled = poll_fn(|context| {
        waits -= 1;
        match check.as_mut().poll(context) {
            Poll::Pending if waits > 0 => Poll::Pending,
            Poll::Pending | Poll::Ready(_) => Poll::Ready(()),
        }
    });
    // The timeout cancels the check, too.
    let _ = timeout(CHECK_TIMEOUT, cancelled).await;
}

/// The default timeout of a check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);

/// By default, a component changes its status only after two or three equal results.
const STREAK: u32 = 5;

/// A poll that takes this long has blocked its thread, or the test's machine has stalled.
const BLOCKS: Duration = Duration::from_millis(500);

/// Stalls don't hit this many checks in a row.
const BLOCKING_STREAK: u32 = 3;
