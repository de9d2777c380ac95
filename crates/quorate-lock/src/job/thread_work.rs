//! [`ThreadWork`]: work that keeps running when its future is dropped, as a Python function does.
//!
//! Releasing the lock would let another node run the job beside it. The holder therefore keeps the lock, and notes in the
//! record what it is waiting for.

use std::convert::Infallible;
use std::fmt;
use std::future::pending;
use std::time::Duration;

use quorate_core::BoxFuture;
use tokio::time::{sleep, timeout};

use super::record::OpenRun;
use super::record_writer::{RecordError, RecordWriter};

/// How a job follows work that it cannot stop.
pub struct ThreadWork {
    until_idle: Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
    finish_within: Duration,
}

impl ThreadWork {
    /// The future of `until_idle` completes once the work is not running. Work that takes longer than `finish_within` after
    /// it was told to end counts as stuck, but keeps its lock.
    pub fn new(
        finish_within: Duration,
        until_idle: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> Self {
        Self { until_idle: Box::new(until_idle), finish_within }
    }

    /// Returns when the work can be called. Before that, taking the lock would only use up attempts.
    pub(super) async fn until_callable(&self, job: &str) {
        if timeout(STUCK_AFTER, self.until_idle()).await.is_err() {
            tracing::warn!(
                job,
                "the function is still running without its lock, so this process can't run the job until it returns"
            );
            self.until_idle().await;
        }
    }

    async fn until_idle(&self) {
        (self.until_idle)().await;
    }

    /// Follows work that has been told to end. Returns only on an error.
    pub(super) async fn follow_finish(
        &self,
        job: &str,
        writer: &RecordWriter,
    ) -> Result<Infallible, RecordError> {
        // Most work ends at once, which saves the write.
        sleep(NOTE_AFTER).await;
        mark(writer, |run| run.was_told_to_end = true).await?;
        sleep(self.finish_within).await;
        tracing::warn!(
            job,
            "the function was told to finish, and the job can't move or stop until it returns: check \
             run.is_ending more often"
        );
        mark(writer, |run| run.is_stuck = true).await?;
        pending().await
    }

    /// Waits for work whose future has been dropped. Only a job with a timeout ever gives up on it.
    pub(super) async fn wait_for_return(
        &self,
        job: &str,
        writer: &RecordWriter,
        job_timeout: Option<Duration>,
    ) -> Result<(), RecordError> {
        if timeout(STUCK_AFTER, self.until_idle()).await.is_ok() {
            return Ok(());
        }
        tracing::warn!(
            job,
            "the attempt has timed out or was cancelled, but its function is still running, so the job waits for it"
        );
        mark(writer, |run| run.is_stuck = true).await?;
        let Some(job_timeout) = job_timeout else {
            self.until_idle().await;
            return Ok(());
        };
        let limit = job_timeout.saturating_mul(10).max(GIVE_UP_AFTER_MIN);
        if timeout(limit - STUCK_AFTER, self.until_idle()).await.is_err() {
            tracing::error!(
                job,
                "gave up on the function after {limit:?}. Its writes now fail, and other processes may run the job \
                 beside it. Restart this process, and give the function's own calls a timeout"
            );
        }
        Ok(())
    }
}

impl fmt::Debug for ThreadWork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ThreadWork").finish_non_exhaustive()
    }
}

async fn mark(writer: &RecordWriter, change: fn(&mut OpenRun)) -> Result<(), RecordError> {
    writer.change(|record| record.run.as_mut().map(change)).await.map(drop)
}

const NOTE_AFTER: Duration = Duration::from_secs(1);

/// A cancelled task of asyncio has 2 s to clean up.
const STUCK_AFTER: Duration = Duration::from_secs(3);

const GIVE_UP_AFTER_MIN: Duration = Duration::from_secs(60);
