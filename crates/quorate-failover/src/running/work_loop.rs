//! Runs the work of the primary each time this node has the role, with pauses after its failures.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_core::internal::Backoff;
use quorate_core::{
    FencingToken, LockService, NodeId, StoreFuture, Unanswered, millis, since_1970,
};
use quorate_lock::internal::{Ending, FORGIVE_AFTER, described, run_attempt};
use quorate_lock::{BoxedWork, Lock, RunError, Runnable, repeat};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::Failover;
use super::lock_service_calls::Group;
use super::role::while_primary;
use super::task::Granted;
use crate::record::{LaterFields, PrimaryFailure};

impl<S: LockService + Clone + 'static> Failover<S> {
    /// Runs `work` each time this node becomes primary, under the same contract as a [job](quorate_lock::Job::try_run).
    /// The node has the role until the future of `work` ends, whatever becomes of its argument.
    ///
    /// - When `work` returns, another ready node takes over, and this one waits for the role again a second later.
    /// - An error or a panic is recorded in the [status](crate::FailoverStatus::last_failure). The pause doubles, up to
    ///   30 s, while the work keeps failing or returning at once.
    /// - When [`Lock::ends`] returns, finish within 10 s. An error then is an interruption, and is not recorded.
    /// - The writes of `work` to the shared state are fenced by the role. If the role is lost, the future is dropped.
    /// - Tasks and threads that it starts, such as the handlers of a server, keep running and aren't fenced. Give them
    ///   `Lock::state`.
    ///
    /// Returns `Ok` when this node or the lock service was asked to stop, and this node has released the role.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] if failover is off, or with the cause if the node of this process has failed.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the work, and lets another node take over.
    pub fn try_run<F, W>(
        &self,
        mut work: F,
    ) -> impl Future<Output = Result<(), Unanswered>> + Send + use<S, F, W>
    where
        F: FnMut(Arc<Lock<S>>) -> W + Send,
        W: Future<Output = Result<(), RunError>> + Send,
    {
        self.clone().run_attempts(move |lock| described(work(lock)))
    }

    async fn run_attempts<F, W>(self, mut work: F) -> Result<(), Unanswered>
    where
        F: FnMut(Arc<Lock<S>>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let mut pauses = Pauses::new();
        while let Some(granted) = self.next_turn().await? {
            let Granted { guard, role, node, group, revoke } = granted;
            let began = Instant::now();
            let epoch = guard.token();
            let lock = Arc::new(guard);
            let revoke = RevokeOnDrop(revoke);
            let is_stopping = || group.service.stopping().now_or_never().is_some();
            let attempt = run_attempt(&lock, async { work(Arc::clone(&lock)).await }, is_stopping);
            let ending = while_primary(&role, attempt).await;
            let was_asked_to_end = role.borrow().is_taken_away();
            drop(lock);
            drop(revoke);
            let restart = if let Some(Ending::Failed(error)) = ending {
                let restart = pauses.after_failure(began);
                record_failure(&group, node, epoch, error).await;
                restart
            } else {
                pauses.after_return(began, was_asked_to_end)
            };
            self.pause_until(restart).await;
        }
        Ok(())
    }

    /// Waits for the role. Returns `None` after a requested stop, once the role is released.
    async fn next_turn(&self) -> Result<Option<Granted<S>>, Unanswered> {
        match self.granted().await {
            Err(Unanswered::Stopped) => {
                self.released().await;
                self.failure.get().cloned().map_or(Ok(None), Err)
            }
            granted => granted.map(Some),
        }
    }

    async fn pause_until(&self, restart: Instant) {
        tokio::select! {
            biased;
            () = sleep_until(restart) => {}
            () = self.released() => {}
        }
    }
}

impl<S: LockService + Clone + 'static> Runnable for Failover<S> {
    type Argument = Arc<Lock<S>>;

    fn task_name(&self) -> &'static str {
        "primary"
    }

    fn into_task(self, work: BoxedWork<Self::Argument>) -> StoreFuture<'static, ()> {
        Box::pin(self.try_run(work))
    }
}

async fn record_failure(
    group: &Group<impl LockService>,
    node: NodeId,
    epoch: FencingToken,
    error: String,
) {
    tracing::warn!(error, "the primary's work has failed, so this node gives up the role");
    let at_ms = millis(since_1970());
    let failure =
        PrimaryFailure { node, epoch, error, at_ms, in_a_row: 1, later: LaterFields::new() };
    if let Err(error) = repeat(RECORD_WITHIN, || group.record_failure(&failure)).await {
        tracing::warn!(%error, "could not record the failure of the primary's work");
    }
}

/// Ends the role with its work, even if a task that the work has spawned still has the guard.
struct RevokeOnDrop(Arc<Notify>);

impl Drop for RevokeOnDrop {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}

/// Decides when this node competes for the role again. The last primary ranks first, so it must stay away until another
/// node has had its chance. Work that fails on every node must not keep the role moving either.
struct Pauses {
    backoff: Backoff,
}

impl Pauses {
    fn new() -> Self {
        Self { backoff: Backoff::new(RESTART_MIN, RESTART_MAX) }
    }

    fn after_failure(&mut self, began: Instant) -> Instant {
        if began.elapsed() >= FORGIVE_AFTER {
            self.backoff.reset();
        }
        Instant::now() + self.backoff.full_pause()
    }

    fn after_return(&mut self, began: Instant, was_asked_to_end: bool) -> Instant {
        if !was_asked_to_end && began.elapsed() < RESTART_MIN {
            return self.after_failure(began);
        }
        self.backoff.reset();
        let from = if was_asked_to_end { began } else { Instant::now() };
        from + RESTART_MIN
    }
}

/// The shortest time between two starts of the work.
const RESTART_MIN: Duration = Duration::from_secs(1);

/// The longest pause before the work is started again.
const RESTART_MAX: Duration = Duration::from_secs(30);

/// How long a node tries to record a failure.
const RECORD_WITHIN: Duration = Duration::from_secs(5);
