//! The decisions of a job's holder, as pure functions of the record, the commands and the clock.
//!
//! For a cron schedule, `cron_parser` reads the expression, `next_due_time` computes its times, and `missed_runs` decides
//! which of them get a run.

#[cfg(feature = "cron")]
mod cron_parser;
#[cfg(feature = "cron")]
pub(super) mod missed_runs;
#[cfg(feature = "cron")]
pub(super) mod next_due_time;

use std::time::Duration;

use quorate_core::millis;

#[cfg(feature = "cron")]
use self::missed_runs::Cron;
use super::commands::Commands;
use super::record::{OpenRun, Outcome, Record, Success};
use crate::work::Ending;

/// If the previous holder of a continuous job left an attempt running, the new one retries within this time. The
/// backoff after an attempt that failed by itself is not shortened.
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

impl Now {
    /// The time until the wall clock shows `time`; zero for `None`.
    fn until(self, time: Option<u64>) -> Duration {
        Duration::from_millis(time.unwrap_or(0).saturating_sub(self.wall))
    }
}

/// What the holder does after it has stored the changed record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Calls the work for the open run.
    Attempt,
    /// Decides again after this time, or after a new command.
    Wait(Duration),
}

/// What the commands mean for an attempt that is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AttemptOrder {
    Continue,
    /// The work should end soon, as in a shutdown.
    Finish,
    Cancel,
}

/// When the next attempt is due, if no operator intervenes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Due {
    Now,
    In(Duration),
    Never,
}

impl Due {
    pub(super) const fn after(wait: Duration) -> Self {
        if wait.is_zero() { Self::Now } else { Self::In(wait) }
    }

    const fn time_left(self) -> Duration {
        match self {
            Self::Now => Duration::ZERO,
            Self::In(wait) => wait,
            Self::Never => Duration::MAX,
        }
    }
}

/// What a new holder finds in the store.
#[derive(Debug)]
pub(super) struct Inherited {
    pub(super) record: Option<Record>,
    /// When the last finished run of a periodic job began, according to its separate key.
    pub(super) last_run_began: Option<u64>,
    pub(super) commands: Commands,
}

impl Rules {
    pub(super) const fn is_continuous(&self) -> bool {
        matches!(self.schedule, Schedule::Continuous)
    }

    /// The first record that the holder with `token` writes.
    pub(super) fn take_over(&self, inherited: Inherited, token: u64, now: u64) -> Record {
        let Inherited { mut record, last_run_began, commands } = inherited;
        if let Some(record) = &mut record {
            self.leave_other_kind(record);
        }
        let mut record = self.adopt(record, last_run_began, now);
        record.holder = Some(token);
        record.holder_clock = Some(now);
        record.period = self.period().map(millis);
        self.recover_attempt(&mut record, commands, now);
        if let Some(run) = &mut record.run {
            // A holder whose clock was ahead may have scheduled the retry too late.
            retry_no_later_than(run, now.saturating_add(millis(backoff(run.failures))));
        }
        record
    }

    const fn period(&self) -> Option<Duration> {
        if let Schedule::Every(period) = self.schedule { Some(period) } else { None }
    }

    /// Forgets what only made sense before a release turned a continuous job into a scheduled one, or the other way round.
    fn leave_other_kind(&self, record: &mut Record) {
        let Some(schedule) = &record.schedule else { return };
        let was_continuous = schedule == CONTINUOUS;
        if was_continuous == self.is_continuous() {
            return;
        }
        // A continuous job that has given up waits for an operator, whereas a scheduled one has moved on.
        record.gave_up = 0;
        record.given_up_run = None;
        if was_continuous {
            // Continuous work always leaves its run open. No due time stands behind it.
            record.run = None;
        }
    }

    /// Brings the inherited record in line with this holder's schedule.
    fn adopt(&self, record: Option<Record>, last_run_began: Option<u64>, now: u64) -> Record {
        match &self.schedule {
            Schedule::Continuous => Record {
                schedule: Some(CONTINUOUS.to_owned()),
                next: None,
                ..record.unwrap_or_default()
            },
            Schedule::Every(period) => {
                let mut record = record.unwrap_or_default();
                let schedule = Some(format!("{PERIODIC}{period:?}"));
                let was_periodic =
                    record.schedule.as_ref().is_none_or(|it| it.starts_with(PERIODIC));
                let mut last_run_began = last_run_began;
                let is_running = record.run.as_ref().is_some_and(|run| run.running);
                let key_may_lag = record.last_run_was_unsuccessful() && !is_running;
                if was_periodic && key_may_lag && record.done > 0 {
                    // The holder may have crashed before it could bring the separate key up to date.
                    last_run_began = last_run_began.max(Some(record.done));
                }
                let is_unchanged =
                    record.schedule == schedule && last_run_began == Some(record.done);
                if was_periodic && last_run_began.is_some_and(|began| began != record.done) {
                    // The holder crashed between the two writes of a success, or 0.1.0 has stored only this key.
                    self.end_run(&mut record, Outcome::Succeeded, now);
                }
                // If a clock that was ahead has dated the last run, the period counts from the first takeover since.
                let next = match record.next {
                    Some(next) if is_unchanged => Some(next),
                    _ => last_run_began.map(|began| began.saturating_add(millis(*period))),
                };
                let next = next.map(|next| next.min(now.saturating_add(millis(*period))));
                Record { done: last_run_began.unwrap_or(0), next, schedule, ..record }
            }
            #[cfg(feature = "cron")]
            Schedule::Cron(cron) => cron.adopt(record, now),
        }
    }

    /// Ends the attempt that the previous holder left running, if there is one.
    fn recover_attempt(&self, record: &mut Record, commands: Commands, now: u64) {
        let Some(run) = &mut record.run else { return };
        if !run.running {
            return;
        }
        // A holder clears the operator's request before it calls the work. And a cancelled run is no failure.
        let has_not_begun = run.request.is_some() && run.request == commands.run;
        if has_not_begun || commands.cancel == Some(run.due) {
            run.running = false;
            return;
        }
        if run.was_told_to_end {
            return self.end_attempt(record, Ending::Interrupted, now);
        }
        let is_first_failure = run.failures == 0;
        run.running = false;
        run.lost_nodes = run.lost_nodes.saturating_add(1);
        self.count_failure(record, NODE_DIED.to_owned(), now);

        // The run is gone if that was its last attempt.
        let Some(run) = &mut record.run else { return };
        if is_first_failure {
            run.retry_at = None;
        }
        // Repeated pauses or partitions must not stop continuous work for minutes.
        if self.is_continuous() {
            retry_no_later_than(run, now.saturating_add(TAKEOVER_PAUSE_MS_MAX));
        }
    }

    /// Whether the wall clock is so far from the record that another node may have a better one.
    #[cfg_attr(not(feature = "cron"), expect(unused_variables, clippy::missing_const_for_fn))]
    pub(super) fn doubt(&self, record: &Record, commands: Commands, now: u64) -> Option<Doubt> {
        match &self.schedule {
            Schedule::Continuous | Schedule::Every(_) => None,
            #[cfg(feature = "cron")]
            Schedule::Cron(_) if commands.paused => None,
            #[cfg(feature = "cron")]
            Schedule::Cron(_) => missed_runs::doubt(record, now),
        }
    }

    /// Decides on the next step, and changes `record` accordingly. No attempt is running.
    pub(super) fn next_step(&self, record: &mut Record, commands: Commands, now: Now) -> Step {
        let is_cancelled = record.run.as_ref().is_some_and(|run| Some(run.due) == commands.cancel);
        if is_cancelled {
            self.end_attempt(record, Ending::Cancelled, now.wall);
            // Store that, and decide again at once.
            return Step::Wait(Duration::ZERO);
        }

        let due = if let Some(run) = record.given_up_run.take_if(|run| commands.reopens(run)) {
            record.run = Some(OpenRun { failures: 0, lost_nodes: 0, ..run });
            Due::Now
        } else if is_held_back(record.run.as_ref(), commands) {
            Due::Never
        } else {
            self.follow_schedule(record, now)
        };
        let request = self.accept_request(record, commands, now.wall);

        let should_start = due == Due::Now || request.is_some();
        if should_start && let Some(run) = &mut record.run {
            begin_attempt(run, request, now.wall);
            run.during_pause = commands.current_pause();
            record.holder_clock = Some(now.wall);
            // The record has room for the steps of only one run.
            record.given_up_run = None;
            if self.is_continuous() {
                record.gave_up = 0;
            }
            return Step::Attempt;
        }
        Step::Wait(due.time_left())
    }

    /// Decides about the running attempt of `run`. `ignored_pause` starts as the pause during which the attempt began.
    pub(super) fn order_for_attempt(
        &self,
        run: &OpenRun,
        commands: Commands,
        ignored_pause: &mut Option<u64>,
    ) -> AttemptOrder {
        if commands.cancel == Some(run.due) {
            return AttemptOrder::Cancel;
        }
        // A pause that 0.1.0 has stored has no number, so the next one may have the same.
        if !commands.paused {
            *ignored_pause = None;
        }
        let is_new_pause = commands.current_pause() != *ignored_pause;
        if is_new_pause && self.is_continuous() {
            AttemptOrder::Finish
        } else {
            AttemptOrder::Continue
        }
    }

    /// Returns when the open run is retried. If no run is open, it opens the one that is due.
    fn follow_schedule(&self, record: &mut Record, now: Now) -> Due {
        match &record.run {
            Some(run) => retry_due(run, now),
            None => self.open_due_run(record, now),
        }
    }

    /// Returns the operator's request to run now, if the next attempt fulfils it. That attempt retries the open run,
    /// or else belongs to a manual run, which this opens.
    fn accept_request(&self, record: &mut Record, commands: Commands, now: u64) -> Option<u64> {
        let request = commands.run?;
        let Some(run) = &record.run else {
            if commands.retry.is_some() && !commands.extra {
                return None;
            }
            open_manual_run(record, now);
            return Some(request);
        };
        let is_for_this_run = match commands.retry {
            _ if self.is_continuous() => true,
            // The previous holder opened this run for the request, and never began it.
            _ if run.request == Some(request) => true,
            Some(due) => due == run.due,
            // A run that is under way or about to start anyway is not the extra run, so the request stays pending.
            None => !commands.extra && run.attempt > 0,
        };
        is_for_this_run.then_some(request)
    }

    /// Opens the run that is due, if there is one. Returns when the next run is due.
    fn open_due_run(&self, record: &mut Record, now: Now) -> Due {
        let due = match &self.schedule {
            Schedule::Continuous if record.gave_up > 0 => Due::Never,
            Schedule::Continuous => Due::Now,
            Schedule::Every(period) => {
                let by_wall_clock = now.until(record.next);
                let by_monotonic_clock = period.saturating_sub(now.since_begin);
                Due::after(by_wall_clock.min(by_monotonic_clock))
            }
            // A cron schedule opens its own runs, because their due times identify them.
            #[cfg(feature = "cron")]
            Schedule::Cron(cron) => return cron.open_due_run(record, now.wall),
        };
        if due == Due::Now {
            record.run = Some(OpenRun { due: unused_time(record, now.wall), ..OpenRun::default() });
        }
        due
    }

    /// Records how the running attempt has ended. The run stays open if it needs another attempt.
    pub(super) fn end_attempt(&self, record: &mut Record, ending: Ending, now: u64) {
        let Some(run) = &mut record.run else { return };
        run.running = false;
        match ending {
            Ending::Succeeded => self.end_run(record, Outcome::Succeeded, now),
            Ending::Cancelled => self.end_run(record, Outcome::Cancelled, now),
            Ending::Interrupted => {
                // For a continuous job, this is the normal way to end.
                if !self.is_continuous() {
                    record.remember_open_run(Outcome::Interrupted, now);
                }
            }
            Ending::Failed(error) => {
                run.lost_nodes = 0;
                self.count_failure(record, error, now);
            }
        }
    }

    fn count_failure(&self, record: &mut Record, error: String, now: u64) {
        let Some(run) = &mut record.run else { return };
        schedule_retry(run, error, now);
        if self.attempts.is_some_and(|limit| run.failures >= limit) {
            self.end_run(record, Outcome::GaveUp, now);
        } else if self.is_continuous() {
            record.remember_open_run(Outcome::Failed, now);
        }
    }

    /// Closes the open run, if there is one.
    fn end_run(&self, record: &mut Record, outcome: Outcome, now: u64) {
        let Some(run) = record.run.take() else { return };
        record.gave_up = if outcome == Outcome::GaveUp { run.failures } else { 0 };
        if outcome == Outcome::Succeeded {
            record.last_success = Some(Success { due: run.due, at: now, node: run.node.clone() });
        }
        if outcome != Outcome::Succeeded || !self.is_continuous() {
            record.remember(&run, outcome, now);
        }
        if let Schedule::Every(period) = self.schedule {
            // `done` must change, because that is how a successor recognises a finished run.
            record.done = if run.began == record.done { run.began + 1 } else { run.began };
            record.next = Some(record.done.saturating_add(millis(period)));
        }
        if outcome == Outcome::GaveUp {
            record.given_up_run = Some(OpenRun { retry_at: None, request: None, ..run });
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

/// Whether a pause keeps the next attempt from starting by itself. What an operator has asked for during the pause goes on.
fn is_held_back(run: Option<&OpenRun>, commands: Commands) -> bool {
    let Some(pause) = commands.current_pause() else { return false };
    let Some(run) = run else { return true };
    let was_interrupted = run.during_pause == Some(pause) && run.retry_at.is_none();
    let precedes_extra_run = commands.run.is_some() && commands.extra;
    !was_interrupted && !precedes_extra_run
}

/// The due time of a run that has ended, although an operator's request to retry it is still pending.
pub(super) fn obsolete_retry(record: &Record, commands: Commands) -> Option<u64> {
    commands.retry.filter(|due| record.run.as_ref().is_none_or(|run| run.due != *due))
}

/// Marks the next attempt of `run` as running. `request` is the operator's request that it fulfils.
const fn begin_attempt(run: &mut OpenRun, request: Option<u64>, now: u64) {
    run.running = true;
    run.was_told_to_end = false;
    run.is_stuck = false;
    run.began = now;
    run.retry_at = None;
    run.request = request;
    run.attempt = run.attempt.saturating_add(1);
}

/// Opens the extra run that an operator has asked for. It also stands in for a run that is owed.
fn open_manual_run(record: &mut Record, now: u64) {
    let due = unused_time(record, now);
    record.run = Some(OpenRun { due, manual: true, ..OpenRun::default() });
    record.owed = None;
}

/// Counts a failed attempt of `run`, and sets the time of the next one.
fn schedule_retry(run: &mut OpenRun, error: String, now: u64) {
    run.error = Some(error);
    run.failures = run.failures.saturating_add(1);
    run.retry_at = Some(now.saturating_add(millis(backoff(run.failures))));
}

/// The pause after `failures` failed attempts in a row. It doubles from one second to five minutes.
fn backoff(failures: u32) -> Duration {
    Duration::from_secs(1_u64 << failures.saturating_sub(1).min(9)).min(BACKOFF_MAX)
}

/// Whether an attempt has failed within the last moments. Its holder then leaves the lock to other nodes, so the job may
/// have no holder although it is still offered.
pub(super) fn has_just_failed(record: &Record, now: u64) -> bool {
    let failed_at = match &record.run {
        Some(run) => run.retry_at.map(|at| at.saturating_sub(millis(backoff(run.failures)))),
        None if record.gave_up > 0 => record.history.first().map(|past| past.ended_ms),
        None => None,
    };
    failed_at.is_some_and(|at| at.abs_diff(now) < millis(JUST_FAILED))
}

/// When the next attempt of `run` is due.
fn retry_due(run: &OpenRun, now: Now) -> Due {
    let by_wall_clock = now.until(run.retry_at);
    let by_monotonic_clock = backoff(run.failures).saturating_sub(now.since_end);
    Due::after(by_wall_clock.min(by_monotonic_clock))
}

/// Brings a scheduled retry forward to `latest`. A run without one is retried at once anyway.
fn retry_no_later_than(run: &mut OpenRun, latest: u64) {
    run.retry_at = run.retry_at.map(|at| at.min(latest));
}

/// A due time near `now` that identifies a new run. It is odd, so it is never a time of a cron schedule.
fn unused_time(record: &Record, now: u64) -> u64 {
    let mut used: Vec<u64> = record.history.iter().map(|past| past.due_ms).collect();
    if let Some(success) = &record.last_success {
        used.push(success.due);
    }
    let first_odd = if now.is_multiple_of(2) { now + 1 } else { now };
    let mut odd_times = (first_odd..).step_by(2);
    odd_times.find(|time| !used.contains(time)).unwrap_or(now)
}

/// The stored name of the continuous schedule, and the beginning of a periodic one.
pub(super) const CONTINUOUS: &str = "continuous";
const PERIODIC: &str = "every ";

const NODE_DIED: &str = "the node died or lost the job's lock";

const BACKOFF_MAX: Duration = Duration::from_secs(300);

/// The time in which a failed holder competes for the lock again, with room for slow calls and for clocks that differ.
const JUST_FAILED: Duration = Duration::from_secs(3);

#[cfg(test)]
#[cfg(feature = "cron")]
mod tests;
