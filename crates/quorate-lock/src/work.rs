//! The contract for work that runs on one node, which jobs and the primary share: how an attempt ends.

use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use quorate_core::internal::{catch_panic, with_causes};
use quorate_core::{LockService, mutant};
use tokio::task::coop::has_budget_remaining;

use crate::guard::{Lock, scope_of};
use crate::scope::Unfinished;

/// The error of a run or a step. Any error converts into it, and so does a string.
pub type RunError = Box<dyn std::error::Error + Send + Sync>;

/// How an attempt has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    /// The work is finished.
    Succeeded,
    /// The work failed for this reason, which counts against it.
    Failed(String),
    /// An operator cancelled the work.
    Cancelled,
    /// The work had to stop before it was finished. That is no failure, and the next holder resumes it.
    Interrupted,
}

/// Runs one attempt in the scope of `lock` alone, and judges its result.
///
/// `is_stopping` tells whether a shutdown has begun, because the work may notice that a moment before the lock does.
pub async fn run_attempt<S: LockService>(
    lock: &Lock<S>,
    work: impl Future<Output = Result<(), String>>,
    is_stopping: impl FnOnce() -> bool,
) -> Ending {
    let scope = scope_of(lock);
    let unfinished = Unfinished::new(lock.status(), &scope);
    let work = pin!(scope.enter(catch_panic(work)));
    let result = share_budget(work).await.map_err(|message| format!("panicked: {message}"));
    let was_told_to_end = lock.is_ending() || is_stopping();
    // Work that makes way for a successor may return `Ok` while its tasks still act as the holder.
    if result == Ok(Ok(())) && !was_told_to_end {
        unfinished.finish();
    }
    match result {
        Ok(Ok(())) => Ending::Succeeded,
        Ok(Err(error)) if mutant!("interruption-is-failure") => Ending::Failed(error),
        Ok(Err(error)) if was_told_to_end => {
            tracing::info!(error, "the work was interrupted, and the next holder resumes it");
            Ending::Interrupted
        }
        Ok(Err(error)) | Err(error) => Ending::Failed(error.chars().take(ERROR_MAX).collect()),
    }
}

/// The result of `work`, with its error as text. That includes the causes, which often are the only useful part.
pub fn described(
    work: impl Future<Output = Result<(), RunError>> + Send,
) -> impl Future<Output = Result<(), String>> + Send {
    // Each future around this one would hold further copies of the work, and a large one would overflow the stack.
    let work = Box::pin(work);
    async move { work.await.map_err(|error| with_causes(&*error)) }
}

/// Skips one poll of `work` each time that it has used up the task's cooperative budget.
///
/// Tokio's timers and channels stay pending without a budget. Work that always has more input would otherwise starve
/// everything that supervises it in the same task: its timeout, the operator's commands and the shutdown.
async fn share_budget<W: Future>(mut work: Pin<&mut W>) -> W::Output {
    let mut owes_turn = false;
    std::future::poll_fn(|context| {
        let had_budget = has_budget_remaining();
        if owes_turn && had_budget {
            owes_turn = false;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let polled = work.as_mut().poll(context);
        owes_turn |= had_budget && !has_budget_remaining();
        polled
    })
    .await
}

/// The records of jobs and of failover keep this many characters of an error.
const ERROR_MAX: usize = 1_000;

/// Work that is not meant to end, and has run for this long, starts again with the shortest pause after a failure.
pub const FORGIVE_AFTER: Duration = Duration::from_secs(60);
