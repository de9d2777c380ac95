//! [`JobSource`]: makes the job of each key, for `Runner::jobs_for`.

use quorate_core::{BoxFuture, LockService, Unanswered};

use super::{Job, Spread};
use crate::runnable::Runnable;

/// Makes a job for a name. A [`Spread`] makes continuous jobs. For a schedule or other settings, use a closure that passes its
/// argument on as the name: `move |name| spread.job(name).cron("0 2 * * *", "UTC")`.
pub trait JobSource<S>: Send + 'static {
    /// A [`Job`], with or without a schedule.
    type Job: Stoppable<S>;

    /// The job `name`.
    fn job(&self, name: String) -> Self::Job;
}

impl<S: LockService + Clone + 'static> JobSource<S> for Spread<S> {
    type Job = Job<S>;

    fn job(&self, name: String) -> Job<S> {
        Self::job(self, name)
    }
}

impl<S, J: Stoppable<S>, F: Fn(String) -> J + Send + 'static> JobSource<S> for F {
    type Job = J;

    fn job(&self, name: String) -> J {
        self(name)
    }
}

/// A [`Job`] over `S`, with or without a schedule.
pub trait Stoppable<S>: Runnable {
    /// Checks the settings that don't need the store.
    ///
    /// # Errors
    ///
    /// As [`Job::try_run`].
    fn check(&self) -> Result<(), Unanswered>;

    /// As [`Job::until`], but an earlier signal still counts.
    #[must_use]
    fn or_until(self, signal: BoxFuture<'static, ()>) -> Self;
}
