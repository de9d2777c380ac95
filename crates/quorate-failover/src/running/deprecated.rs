//! Superseded calls, so that programs written for them keep working.

use std::fmt;

use futures_util::FutureExt as _;
use quorate_core::{LockService, Unanswered};
use quorate_lock::Lock;
use quorate_lock::internal::{ERROR_MAX, lend, scope_of};
use tokio::time::Instant;

use super::Failover;
use super::role::while_primary;
use super::task::Granted;
use super::work_loop::{Pauses, record_failure};

#[doc(hidden)]
impl<S: LockService + Clone + 'static> Failover<S> {
    /// Like [`try_run`](Self::try_run), but an error of `work` doesn't lengthen the pause, and a panic reaches the caller.
    /// `work` owns the guard, so its future gives up the role by dropping or releasing it. If the guard never gets into that future,
    /// the node has the role until the future ends.
    #[deprecated(note = "use `try_run`, which also survives a panic and backs off after errors")]
    pub fn run<F, W>(
        &self,
        mut work: F,
    ) -> impl Future<Output = Result<(), Unanswered>> + Send + use<S, F, W>
    where
        F: FnMut(Lock<S>) -> W + Send,
        W: Future + Send,
        W::Output: fmt::Debug + Send,
    {
        let failover = self.clone();
        async move {
            let mut pauses = Pauses::new();
            while let Some(Granted { guard, role, node, group, .. }) = failover.next_turn().await? {
                let began = Instant::now();
                let epoch = guard.token();
                let scope = scope_of(&guard);
                let (program, stand_in) = lend(guard, &mut work);
                let program = scope.enter(program);
                let outcome = while_primary(&role, program).await.map(|it| format!("{it:?}"));
                drop(stand_in);
                let was_asked_to_end = role.borrow().is_taken_away();
                let restart = pauses.after_return(began, was_asked_to_end);
                if let Some(outcome) = outcome {
                    tracing::info!(%outcome, "the primary's task has exited");
                    if let Some(error) = error_in(&outcome)
                        && !was_asked_to_end
                        && group.service.stopping().now_or_never().is_none()
                    {
                        record_failure(&group, node, epoch, error).await;
                    }
                }
                failover.pause_until(restart).await;
            }
            Ok(())
        }
    }
}

/// The error in the debug text of a `Result`. [`Failover::run`] accepts any type of result, so it has nothing else to go by.
fn error_in(outcome: &str) -> Option<String> {
    let error = outcome.strip_prefix("Err(")?.strip_suffix(')')?;
    Some(error.chars().take(ERROR_MAX).collect())
}
