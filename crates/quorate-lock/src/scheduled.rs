//! Jobs that run at times of the calendar.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{LockService, Unanswered, millis, mutant};
use tracing::Instrument as _;

use crate::Lock;
use crate::calendar::Calendar;
use crate::job::{Job, LOOK_AGAIN, Repeat, pause, wall_clock_ms};
use crate::ledger::{Begun, Ended, Ledger, LedgerError};
use crate::panics::{backoff, catch};
use crate::run::{Run, RunError};

/// The runs for due times that passed while no node could run the job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Missed {
    /// One run, for the latest of them.
    #[default]
    Once,
    /// One run for each of them, the oldest first.
    All,
    /// No run. A due time counts as missed after one minute.
    Skip,
}

/// A job with a calendar: see [`Job::cron`].
#[derive(Debug)]
#[must_use = "a job runs only after `run` was called"]
pub struct Scheduled<S> {
    job: Job<S>,
    calendar: Result<Calendar, String>,
    missed: Missed,
}

impl<S: LockService + Clone + 'static> Job<S> {
    /// Runs the job at the times of a cron expression in a time zone: `cron("0 2 * * *", "Europe/Berlin")` is each
    /// night at 02:00. The fields are minute, hour, day of the month, month and weekday.
    ///
    /// A time that does not exist, because clocks are set forward, runs at the next one that does. A time that comes
    /// twice runs once.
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

    /// Offers to run the job, until the service has stopped. Call it on every node.
    ///
    /// Each due time starts one run. If `work` returns an error or panics, or its node dies, the run is tried again
    /// until it succeeds: after 1 s, then after pauses that double up to 5 minutes. Finished
    /// [steps](Run::step) are not repeated.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`], also for an expression or a time zone that cannot be read.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the run, and lets another node take over.
    #[expect(
        clippy::manual_async_fn,
        reason = "the compiler cannot prove that an `async fn` with `RunError` in a bound is `Send`"
    )]
    pub fn run<F, W>(self, work: F) -> impl Future<Output = Result<(), Unanswered>> + Send
    where
        F: FnMut(Run<S>) -> W + Send,
        W: Future<Output = Result<(), RunError>> + Send,
    {
        async move {
            let Self { job, calendar, missed } = self;
            let calendar = calendar.map_err(Unanswered::Refused)?;
            job.alone(ByCalendar { calendar, missed, work }).await
        }
    }
}

struct ByCalendar<F> {
    calendar: Calendar,
    missed: Missed,
    work: F,
}

impl<S, F, W> Repeat<S> for ByCalendar<F>
where
    S: LockService + Clone + 'static,
    F: FnMut(Run<S>) -> W + Send,
    W: Future<Output = Result<(), RunError>> + Send,
{
    async fn repeat(&mut self, job: &Job<S>, lock: &Arc<Lock<S>>) {
        if let Err(error) = self.follow(job, lock).await {
            tracing::error!(job = job.name(), %error, "this node is giving up the job for a while");
            pause(lock, backoff(5)).await;
        }
    }
}

impl<F> ByCalendar<F> {
    /// Runs the job at each due time, until the lock should end.
    async fn follow<S, W>(&mut self, job: &Job<S>, lock: &Arc<Lock<S>>) -> Result<(), LedgerError>
    where
        S: LockService + Clone + 'static,
        F: FnMut(Run<S>) -> W + Send,
        W: Future<Output = Result<(), RunError>> + Send,
    {
        let (service, key) = (job.service().clone(), format!("{}/runs", job.lock_name()));
        let ledger = Arc::new(Ledger::open(service, (job.name(), key), wall_clock_ms()).await?);
        loop {
            let record = ledger.record().await;
            let now = wall_clock_ms();
            let next = self.calendar.next(record.done);
            if record.run.is_none() && record.next != next {
                // The job is new, or has another schedule.
                ledger.change(|record| record.next = next).await?;
            }
            let step = match &record.run {
                Some(run) => Step::Run(run.due),
                None => next_step(&self.calendar, self.missed, record.done, now),
            };
            let wait = match step {
                Step::Wait(wait) => wait.min(LOOK_AGAIN),
                Step::Pass(until) => {
                    let next = self.calendar.next(until);
                    ledger.change(|record| (record.done, record.next) = (until, next)).await?;
                    Duration::ZERO
                }
                Step::Run(due) => self.attempt(job, lock, &ledger, due).await?,
            };
            if !pause(lock, wait).await {
                return Ok(());
            }
        }
    }

    /// Runs the work for `due` once. Returns the pause before the next step.
    async fn attempt<S, W>(
        &mut self,
        job: &Job<S>,
        lock: &Arc<Lock<S>>,
        ledger: &Arc<Ledger<S>>,
        due: u64,
    ) -> Result<Duration, LedgerError>
    where
        S: LockService + Clone + 'static,
        F: FnMut(Run<S>) -> W + Send,
        W: Future<Output = Result<(), RunError>> + Send,
    {
        let (node, token) = (job.node().to_owned(), lock.token().0);
        ledger
            .change(|record| {
                let run = record.run.get_or_insert_with(|| Begun { due, ..Begun::default() });
                (run.attempt, run.node, run.token) = (run.attempt + 1, node.clone(), token);
            })
            .await?;
        let attempt = ledger.record().await.run.map_or(1, |run| run.attempt);
        let run = Run {
            lock: Arc::clone(lock),
            ledger: Arc::clone(ledger),
            job: job.name().into(),
            due,
            attempt,
            names: Arc::default(),
        };
        let names = Arc::clone(&run.names);
        let work = &mut self.work;
        let span = tracing::info_span!("quorate.job", name = job.name(), attempt);
        let error = match catch(async { work(run).await }.instrument(span)).await {
            Ok(Ok(())) => names.lock().reuse.take(),
            Ok(Err(error)) => Some(error.to_string()),
            Err(panic) => Some(panic),
        };
        let (now, next) = (wall_clock_ms(), self.calendar.next(due));
        let Some(error) = error else {
            if mutant!("job-not-recorded") {
                return Ok(Duration::ZERO);
            }
            ledger
                .change(|record| {
                    (record.run, record.done, record.next) = (None, due, next);
                    record.last = Some(Ended { due, at: now, node });
                })
                .await?;
            return Ok(Duration::ZERO);
        };
        let wait = backoff(attempt);
        tracing::warn!(
            job = job.name(),
            attempt,
            error,
            ?wait,
            "a run of the job failed and will be retried"
        );
        ledger
            .change(|record| record.run.iter_mut().for_each(|run| run.error = Some(error.clone())))
            .await?;
        Ok(wait)
    }
}

/// The next step of the node that has the job's lock.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    Wait(Duration),
    /// Begin the run of this due time.
    Run(u64),
    /// All due times up to this one are done, without a run.
    Pass(u64),
}

/// The next step at the time `now`, if all due times up to `done` are done.
fn next_step(calendar: &Calendar, missed: Missed, done: u64, now: u64) -> Step {
    if done > now.saturating_add(millis(CLOCK_ERROR_MAX)) {
        // The clock of the last node was far ahead, or that of this one is behind. It must not delay the job.
        return Step::Pass(now);
    }
    let Some(next) = calendar.next(done) else { return Step::Wait(LOOK_AGAIN) };
    if next > now {
        return Step::Wait(Duration::from_millis(next - now));
    }
    let latest = calendar.latest(now).unwrap_or(next).max(next);
    match missed {
        Missed::All => Step::Run(next),
        Missed::Skip if now - latest > millis(LATE_MAX) => Step::Pass(latest),
        Missed::Once | Missed::Skip => Step::Run(latest),
    }
}

/// By how much the clocks of working nodes may differ.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(300);

/// After this time a run is late, with [`Missed::Skip`]. A takeover needs some seconds.
const LATE_MAX: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_an_outage_the_chosen_runs_follow() {
        const HOUR: u64 = 3_600_000;
        let hourly = Calendar::new("0 * * * *", "UTC").unwrap();
        let wait = |ms| Step::Wait(Duration::from_millis(ms));
        for (missed, done, now, expected) in [
            (Missed::Once, 10, 10, wait(HOUR - 10)),
            (Missed::Once, 0, HOUR, Step::Run(HOUR)),
            // Five due times have passed.
            (Missed::Once, 0, 5 * HOUR + 90_000, Step::Run(5 * HOUR)),
            (Missed::All, 0, 5 * HOUR + 90_000, Step::Run(HOUR)),
            (Missed::Skip, 0, 5 * HOUR + 90_000, Step::Pass(5 * HOUR)),
            (Missed::Skip, 0, 5 * HOUR + 30_000, Step::Run(5 * HOUR)),
            // The clock of another node is ahead by some seconds, or by a day.
            (Missed::Once, HOUR, HOUR - 20_000, wait(HOUR + 20_000)),
            (Missed::Once, 25 * HOUR, HOUR / 2, Step::Pass(HOUR / 2)),
        ] {
            assert_eq!(next_step(&hourly, missed, done, now), expected, "{missed:?} {done} {now}");
        }
    }
}
