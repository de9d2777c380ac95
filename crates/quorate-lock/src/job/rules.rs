//! The decisions of a job's holder, as pure functions of the record, the commands and the clock.

use std::time::Duration;

use quorate_core::millis;

#[cfg(feature = "cron")]
use super::cron::due_times::{self, Cron};
use super::failures::backoff;
use super::record::{Commands, OpenRun, Outcome, Record, Success};

const TAKEOVER_PAUSE_MS_MAX: u64 = 10_000;

/// When a job is due.
#[derive(Debug)]
pub(super) enum Schedule {
    /// Always: the work is not meant to end.
    Continuous,
    Every(Duration),
    #[cfg(feature = "cron")]
    Cron(Box<Cron>),
}

/// The options of a job that its decisions depend on.
#[derive(Debug)]
pub(super) struct Rules {
    pub(super) schedule: Schedule,
    pub(super) attempts: Option<u32>,
}

/// The holder's clocks. A wall clock that is or was wrong must not delay a job, so waits are also limited by monotonic time.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    /// Milliseconds since 1970.
    pub(super) wall: u64,
    /// The monotonic time since the last attempt began, or else since the takeover.
    pub(super) since_begin: Duration,
    /// The monotonic time since the last attempt ended, or else since the takeover.
    pub(super) since_end: Duration,
}

/// What the holder does after it has stored the changed record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Calls the work for the open run.
    Attempt,
    /// Decides again after this time, or after a new command.
    Wait(Duration),
}

/// How an attempt has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Ending {
    Succeeded,
    Failed(String),
    Cancelled,
    Interrupted,
}

/// What a new holder finds in the store.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) record: Option<Record>,
    /// The separate key of a periodic job.
    pub(super) last: Option<u64>,
    pub(super) commands: Commands,
}

impl Rules {
    pub(super) const fn is_continuous(&self) -> bool {
        matches!(self.schedule, Schedule::Continuous)
    }

    /// The first record of the holder with `token`.
    pub(super) fn take_over(&self, found: Found, token: u64, now: u64) -> Record {
        let Found { record, last, commands } = found;
        let mut record = match &self.schedule {
            Schedule::Continuous => Record {
                schedule: Some("continuous".to_owned()),
                next: None,
                ..record.unwrap_or_default()
            },
            Schedule::Every(period) => {
                let mut record = record.unwrap_or_default();
                if last.is_some_and(|last| last != record.done) {
                    // The holder crashed between its two writes, or an older release has run the job.
                    self.end_run(&mut record, Outcome::Succeeded, now);
                }
                let next = last.map(|last| last.saturating_add(millis(*period)));
                Record {
                    done: last.unwrap_or(0),
                    next,
                    schedule: Some(format!("every {period:?}")),
                    ..record
                }
            }
            #[cfg(feature = "cron")]
            Schedule::Cron(cron) => cron.adopt(record, now),
        };
        record.holder = Some(token);
        if let Some(run) = record.run.as_mut().filter(|run| run.running) {
            // The work is called only after its request has been cleared.
            if run.request.is_some() && run.request == commands.run {
                run.running = false;
            } else {
                let is_first = run.failures == 0;
                self.end_attempt(&mut record, Ending::Failed(NODE_DIED.to_owned()), now);
                record.run.iter_mut().filter(|_| is_first).for_each(|run| run.retry_at = None);
                // Repeated pauses or partitions must not stop continuous work for minutes.
                for run in record.run.iter_mut().filter(|_| self.is_continuous()) {
                    run.retry_at =
                        run.retry_at.min(Some(now.saturating_add(TAKEOVER_PAUSE_MS_MAX)));
                }
            }
        }
        // A clock that was ahead may have written this time.
        if let Some(run) = &mut record.run {
            let latest = now.saturating_add(millis(backoff(run.failures)));
            run.retry_at = run.retry_at.map(|at| at.min(latest));
        }
        record
    }

    /// Whether the wall clock is so far from the record that another node may have a better one.
    #[cfg_attr(not(feature = "cron"), expect(unused_variables, clippy::missing_const_for_fn))]
    pub(super) fn doubt(&self, record: &Record, commands: Commands, now: u64) -> Option<Doubt> {
        match &self.schedule {
            Schedule::Continuous | Schedule::Every(_) => None,
            #[cfg(feature = "cron")]
            Schedule::Cron(_) => due_times::doubt(record, now).filter(|_| !commands.paused),
        }
    }

    /// Decides on the next step, and changes `record` accordingly. No attempt is running.
    pub(super) fn next_step(&self, record: &mut Record, commands: Commands, now: Now) -> Step {
        if record.run.as_ref().is_some_and(|run| Some(run.due) == commands.cancel) {
            self.end_attempt(record, Ending::Cancelled, now.wall);
            return Step::Wait(Duration::ZERO);
        }
        let wait = match &record.run {
            _ if commands.paused => Duration::MAX,
            Some(run) => {
                let stored =
                    Duration::from_millis(run.retry_at.unwrap_or(0).saturating_sub(now.wall));
                stored.min(backoff(run.failures).saturating_sub(now.since_end))
            }
            None => self.open_due_run(record, now),
        };
        // A request retries a waiting run, but a run that is due anyway does not satisfy it.
        let is_new = record.run.as_ref().is_some_and(|run| run.attempt == 0);
        let request = commands.run.filter(|_| !is_new || self.is_continuous());
        if request.is_some() && record.run.is_none() {
            record.run = Some(OpenRun {
                due: unused_time(record, now.wall),
                manual: true,
                ..OpenRun::default()
            });
            record.owed = None;
        }
        match &mut record.run {
            Some(run) if wait.is_zero() || request.is_some() => {
                run.running = true;
                run.began = now.wall;
                run.retry_at = None;
                run.request = request;
                run.attempt = run.attempt.saturating_add(1);
                if self.is_continuous() {
                    record.gave_up = 0;
                }
                Step::Attempt
            }
            _ => Step::Wait(wait),
        }
    }

    /// Opens the run that is due, if there is one. Returns the time until the next decision.
    fn open_due_run(&self, record: &mut Record, now: Now) -> Duration {
        let wait = match &self.schedule {
            Schedule::Continuous if record.gave_up > 0 => Duration::MAX,
            Schedule::Continuous => Duration::ZERO,
            Schedule::Every(period) => {
                let stored =
                    Duration::from_millis(record.next.unwrap_or(0).saturating_sub(now.wall));
                stored.min(period.saturating_sub(now.since_begin))
            }
            #[cfg(feature = "cron")]
            Schedule::Cron(cron) => return cron.open_due_run(record, now.wall),
        };
        if wait.is_zero() {
            record.run = Some(OpenRun { due: unused_time(record, now.wall), ..OpenRun::default() });
        }
        wait
    }

    pub(super) fn end_attempt(&self, record: &mut Record, ending: Ending, now: u64) {
        let Some(run) = &mut record.run else { return };
        run.running = false;
        let listed = match ending {
            Ending::Succeeded => return self.end_run(record, Outcome::Succeeded, now),
            Ending::Cancelled => return self.end_run(record, Outcome::Cancelled, now),
            Ending::Interrupted => (!self.is_continuous()).then_some(Outcome::Interrupted),
            Ending::Failed(error) => {
                run.error = Some(error.chars().take(ERROR_MAX).collect());
                run.failures = run.failures.saturating_add(1);
                run.retry_at = Some(now.saturating_add(millis(backoff(run.failures))));
                if self.attempts.is_some_and(|limit| run.failures >= limit) {
                    return self.end_run(record, Outcome::GaveUp, now);
                }
                self.is_continuous().then_some(Outcome::Failed)
            }
        };
        if let Some(outcome) = listed {
            let run = run.clone();
            record.remember(&run, outcome, now);
        }
    }

    fn end_run(&self, record: &mut Record, outcome: Outcome, now: u64) {
        let Some(run) = record.run.take() else { return };
        record.gave_up = if outcome == Outcome::GaveUp { run.failures } else { 0 };
        if outcome == Outcome::Succeeded {
            record.last = Some(Success { due: run.due, at: now, node: run.node.clone() });
        }
        if outcome != Outcome::Succeeded || !self.is_continuous() {
            record.remember(&run, outcome, now);
        }
        if let Schedule::Every(period) = self.schedule {
            // It must change, because that is how a successor recognises a finished run.
            record.done = run.began + u64::from(run.began == record.done);
            record.next = Some(record.done.saturating_add(millis(period)));
        }
    }
}

/// Why a holder distrusts its wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(feature = "cron"), expect(dead_code))]
pub(super) enum Doubt {
    /// An earlier holder has already passed this time.
    Behind,
    /// The next run is overdue, which may also be the result of an outage.
    Ahead,
}

/// A due time near `now` that identifies a new run. It is odd, so it is never a time of a cron schedule.
fn unused_time(record: &Record, now: u64) -> u64 {
    let used = record
        .history
        .iter()
        .map(|past| past.due_ms)
        .chain(record.last.iter().map(|last| last.due));
    let used: Vec<u64> = used.collect();
    (now | 1..).step_by(2).find(|time| !used.contains(time)).unwrap_or(now)
}

const NODE_DIED: &str = "the node died or lost the job's lock";

/// The record keeps this many characters of an error.
const ERROR_MAX: usize = 1_000;

#[cfg(test)]
#[cfg(feature = "cron")]
mod tests;
