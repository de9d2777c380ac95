//! Turns the errors and panics of a job's work into text, and computes the backoff before a retry.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use super::RunError;

/// The result of `work`, with its error as text. That includes the causes, which often are the only useful part.
#[expect(
    clippy::manual_async_fn,
    reason = "the compiler cannot prove that an `async fn` with `RunError` in a bound is `Send`"
)]
pub(super) fn described(
    work: impl Future<Output = Result<(), RunError>> + Send,
) -> impl Future<Output = Result<(), String>> + Send {
    async move { work.await.map_err(|error| with_causes(&*error)) }
}

fn with_causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source()).take(CAUSES_MAX);
    let mut text = error.to_string();
    for cause in causes.map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

/// The result of `work`, or the text of its panic. Nothing of `work` is used after a panic.
pub(super) async fn catch<W: Future>(work: W) -> Result<W::Output, String> {
    let mut work = pin!(work);
    std::future::poll_fn(|context| {
        match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
            Ok(polled) => polled.map(Ok),
            Err(panic) => {
                Poll::Ready(Err(format!("panicked: {}", quorate_core::panic_message(&*panic))))
            }
        }
    })
    .await
}

/// The pause after `failures` failed attempts in a row. It doubles from one second to five minutes.
pub(super) fn backoff(failures: u32) -> Duration {
    Duration::from_secs(1_u64 << failures.saturating_sub(1).min(9)).min(BACKOFF_MAX)
}

const CAUSES_MAX: usize = 16;
const BACKOFF_MAX: Duration = Duration::from_secs(300);
