//! Superseded calls, so that programs written for them keep working.

use std::sync::Arc;

use quorate_core::{LockService, Unanswered};

use crate::{Job, Lock};
#[cfg(feature = "cron")]
use crate::{Run, RunError, Scheduled};

#[doc(hidden)]
impl<S: LockService + Clone + 'static> Job<S> {
    /// Like [`try_run`](Self::try_run), for work that returns no `Result`.
    #[deprecated(note = "use `try_run`, and end the work with `Ok(())`")]
    pub fn run<F, W>(self, mut work: F) -> impl Future<Output = Result<(), Unanswered>> + Send
    where
        F: FnMut(Arc<Lock<S>>) -> W + Send,
        W: Future<Output = ()> + Send,
    {
        self.try_run(move |lock| {
            let work = work(lock);
            async move {
                work.await;
                Ok(())
            }
        })
    }
}

#[cfg(feature = "cron")]
#[doc(hidden)]
impl<S: LockService + Clone + 'static> Scheduled<S> {
    /// The same as [`try_run`](Self::try_run).
    #[deprecated(note = "renamed to `try_run`")]
    pub fn run<F, W>(self, work: F) -> impl Future<Output = Result<(), Unanswered>> + Send
    where
        F: FnMut(Run<S>) -> W + Send,
        W: Future<Output = Result<(), RunError>> + Send,
    {
        self.try_run(work)
    }
}
