//! Jobs that run on a cron schedule.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BoxFuture, LockService, StoreFuture, Unanswered};

use super::steps::Run;
use crate::job::Job;
use crate::job::clocks::wall_clock;
use crate::job::rules::Schedule;
use crate::job::rules::missed_runs::{Cron, Missed};
use crate::job::rules::next_due_time::Calendar;
use crate::job::source::Stoppable;
use crate::runnable::{BoxedWork, Runnable};
use crate::work::{RunError, described};

/// A job with a cron schedule: see [`Job::cron`].
#[derive(Debug)]
#[must_use = "a job runs only in `Runner::job` or `try_run`"]
pub struct Scheduled<S> {
    job: Job<S>,
    calendar: Result<Calendar, String>,
    missed: Missed,
}

/// Checks the arguments of [`Job::cron`] ahead of time.
///
/// # Errors
///
/// Why the expression or the zone can't be read.
pub fn check_schedule(expression: &str, zone: &str) -> Result<(), String> {
    Calendar::new(expression, zone).map(drop)
}

impl<S: LockService + Clone + 'static> Job<S> {
    /// Runs the job at the times of a cron expression in a time zone: `cron("0 2 * * *", "Europe/Berlin")` is each
    /// night at 02:00. The fields are minute, hour, day of the month, month and weekday (0 or 7 is Sunday). With six
    /// fields, the first is the second, and a seventh is the year.
    ///
    /// If the hours are fixed, a time that daylight saving skips runs at the next one that exists, and a time that
    /// occurs twice runs once. With `*` or `/` in the hour field, the job follows real time.
    pub fn cron(self, expression: &str, zone: &str) -> Scheduled<S> {
        let calendar = Calendar::new(expression, zone);
        Scheduled { job: self, calendar, missed: Missed::default() }
    }
}

impl<S: LockService + Clone + 'static> Scheduled<S> {
    /// Chooses the runs after an outage. Default: [`Missed::Once`].
    pub const fn missed(mut self, missed: Missed) -> Self {
        self.missed = missed;
        self
    }

    /// As [`Job::takeover`].
    pub fn takeover(self, ttl: Duration) -> Self {
        Self { job: self.job.takeover(ttl), ..self }
    }

    /// As [`Job::timeout`].
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { job: self.job.timeout(timeout), ..self }
    }

    /// As [`Job::attempts`].
    pub fn attempts(self, attempts: u32) -> Self {
        Self { job: self.job.attempts(attempts), ..self }
    }

    /// As [`Job::finish_within`].
    pub fn finish_within(self, time: Duration) -> Self {
        Self { job: self.job.finish_within(time), ..self }
    }

    /// As [`Job::until`].
    pub fn until(self, signal: impl Future + Send + 'static) -> Self {
        Self { job: self.job.until(signal), ..self }
    }

    /// Offers to run the job until it is shut down. Call it on every node.
    ///
    /// Each due time starts at most one run. Failures, interruptions and dropping the future are handled as in
    /// [`Job::try_run`]. A later attempt does not repeat the finished [steps](Run::step) of its run.
    ///
    /// # Errors
    ///
    /// As [`Job::try_run`], and [`Unanswered::Refused`] for a schedule that cannot be read or names a date that doesn't exist.
    pub fn try_run<F, W>(self, mut work: F) -> impl Future<Output = Result<(), Unanswered>> + Send
    where
        F: FnMut(Run<S>) -> W + Send,
        W: Future<Output = Result<(), RunError>> + Send,
    {
        let Self { job, calendar, missed } = self;
        let name: Arc<str> = job.name.as_str().into();
        let work = move |attempt| {
            let (run, steps) = Run::new(name.clone(), attempt);
            let work = described(work(run));
            async move { work.await.and_then(|()| steps.check()) }
        };
        async move {
            let calendar = calendar.map_err(Unanswered::Refused)?;
            calendar.announce(&job.name, wall_clock()).map_err(Unanswered::Refused)?;
            job.offer(Schedule::Cron(Box::new(Cron { calendar, missed })), work).await
        }
    }
}

impl<S: LockService + Clone + 'static> Runnable for Scheduled<S> {
    type Argument = Run<S>;

    fn task_name(&self) -> &str {
        &self.job.name
    }

    fn into_task(self, work: BoxedWork<Self::Argument>) -> StoreFuture<'static, ()> {
        Box::pin(self.try_run(work))
    }
}

impl<S: LockService + Clone + 'static> Stoppable<S> for Scheduled<S> {
    fn check(&self) -> Result<(), Unanswered> {
        self.calendar.as_ref().map_err(|why| Unanswered::Refused(why.clone()))?;
        self.job.check()
    }

    fn or_until(self, signal: BoxFuture<'static, ()>) -> Self {
        Self { job: self.job.or_until(signal), ..self }
    }
}
