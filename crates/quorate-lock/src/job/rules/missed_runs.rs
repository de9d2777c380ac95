//! Decides which due times of a cron schedule get a run after an outage, a change of the schedule or a clock error.
//! No due time ever starts more than one run, even if clocks are wrong.
//!
//! The record's high-water mark `done` never decreases, so nothing runs twice. On its own, that would let a clock that
//! is a year ahead silence the job for a year. The times that `done` passes without a run are therefore kept in
//! `runnable`, and a holder whose clock is behind `done` runs them as it reaches them.

use std::time::Duration;

use super::next_due_time::Calendar;
use super::{Doubt, Due};
use crate::job::record::{Backlog, OpenRun, Outcome, Record, TimeRange};

/// What happens to the due times that passed while the job could not run: during an outage, a pause or an earlier run.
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

#[derive(Debug)]
pub(in crate::job) struct Cron {
    pub(in crate::job) calendar: Calendar,
    pub(in crate::job) missed: Missed,
}

impl Cron {
    /// Completes the record that a new holder has found.
    pub(in crate::job) fn adopt(&self, record: Option<Record>, now: u64) -> Record {
        let schedule = Some(self.calendar.name().to_owned());
        let Some(mut record) = record else {
            // The creator's clock may be ahead, too.
            return Record {
                done: now,
                next: self.calendar.next(now),
                schedule,
                runnable: vec![TimeRange { after: 0, through: now }],
                ..Record::default()
            };
        };
        if record.holder.is_none() {
            // A record that 0.1.0 has stored names no schedule, and its `done` rose only when a run ended.
            let is_same_schedule = record.next == self.calendar.next(record.done);
            record.schedule = if is_same_schedule { schedule } else { None };
            if let Some(run) = &record.run
                && run.due > record.done
            {
                record.done = run.due;
                record.next = self.calendar.next(run.due);
            }
        }
        if record.schedule.as_deref() != Some(self.calendar.name()) {
            self.change_schedule(&mut record, now);
        }
        record
    }

    /// Opens the run that is due, if there is one. Returns when the next run is due.
    pub(in crate::job) fn open_due_run(&self, record: &mut Record, now: u64) -> Due {
        if let Some(owed) = record.owed
            && owed <= now
            && is_runnable(record, owed)
            && !self.is_too_late(owed, now)
        {
            return self.open_run(record, owed, 0);
        }
        if let Some(due) = self.take_from_backlog(record, now) {
            return self.open_run(record, due, 0);
        }
        if doubt(record, now) == Some(Doubt::Behind) {
            return self.open_run_behind_done(record, now);
        }
        let Some(next) = record.next.filter(|next| *next <= now) else {
            return due_at(record.next, now);
        };
        let latest = self.calendar.latest(now).unwrap_or(next).max(next);
        let due = if self.missed == Missed::All { next } else { latest };
        let missed = due_times(&self.calendar, next).take_while(|time| *time < due).count() as u64;
        if !self.is_too_late(due, now) {
            return self.open_run(record, due, missed);
        }
        self.advance_without_run(record, due);
        record.missed += missed + 1;
        let run = OpenRun { due, began: now, missed, ..OpenRun::default() };
        record.remember(&run, Outcome::Skipped, now);
        due_at(record.next, now)
    }

    /// For a holder whose clock is behind `done`: opens a run for the time that it has just reached, if an earlier
    /// holder passed that time without one.
    fn open_run_behind_done(&self, record: &mut Record, now: u64) -> Due {
        if let Some(due) = self.calendar.latest(now)
            && now - due <= LATE_MAX
            && is_runnable(record, due)
        {
            return self.open_run(record, due, 0);
        }
        due_at(self.calendar.next(now), now)
    }

    /// Lets the holder's schedule apply from `now` on. The next due time of the earlier schedule still gets its run.
    ///
    /// Without that, a rollout from 02:00 to 03:00 would skip a day if the new version held the job at 02:00 and the
    /// old one at 03:00.
    fn change_schedule(&self, record: &mut Record, now: u64) {
        // A time that has passed under another schedule is owed only if its own schedule returns.
        if let Some(owed) = record.owed
            && owed <= now
            && !is_runnable(record, owed)
            && self.calendar.latest(owed) != Some(owed)
        {
            record.owed = None;
        }
        if let Some(next) = record.next
            && record.owed.is_none_or(|owed| next < owed)
        {
            record.owed = Some(next);
        }
        self.inherit_backlog(record, now);
        record.schedule = Some(self.calendar.name().to_owned());
        self.advance_without_run(record, now);
    }

    /// Keeps the due times that have passed under the record's schedule, or else counts those that will get no run.
    fn inherit_backlog(&self, record: &mut Record, now: u64) {
        let Some(first) = record.next.filter(|next| *next <= now) else { return };
        let Some(earlier) = record.schedule.as_deref().and_then(Calendar::named) else { return };
        if self.missed == Missed::All && record.backlog.is_none() {
            let times = TimeRange { after: record.done, through: now };
            record.backlog = Some(Backlog { schedule: earlier.name().to_owned(), times });
            return;
        }
        for time in due_times(&earlier, first).take_while(|time| *time <= now) {
            if record.owed != Some(time) || self.is_too_late(time, now) {
                record.missed += 1;
            }
        }
    }

    /// Removes and returns the next time of the backlog. If this holder won't run it, the whole backlog counts as missed.
    fn take_from_backlog(&self, record: &mut Record, now: u64) -> Option<u64> {
        let Backlog { schedule, times } = record.backlog.take()?;
        let calendar = Calendar::named(&schedule)?;
        let mut left = due_times(&calendar, calendar.next(times.after)?)
            .take_while(|time| times.contains(*time))
            .filter(|time| is_runnable(record, *time));
        let due = left.next()?;
        // Waiting for a time that a fast clock has put there would keep the earlier schedule alive.
        if self.missed != Missed::All || due > now {
            let missed = 1 + left.count() as u64;
            record.missed += missed;
            return None;
        }
        drop(left);
        record.backlog = Some(Backlog { schedule, times: TimeRange { after: due, ..times } });
        Some(due)
    }

    fn is_too_late(&self, due: u64, now: u64) -> bool {
        self.missed == Missed::Skip && now - due > LATE_MAX
    }

    /// Raises `done` to `time`. The times in between stay runnable.
    fn advance_without_run(&self, record: &mut Record, time: u64) {
        keep_runnable(record, TimeRange { after: record.done, through: time });
        record.done = record.done.max(time);
        record.next = self.calendar.next(record.done);
    }

    /// Opens the run for `due`, which is above `done` or in `runnable`, and makes sure that it is neither from now on.
    fn open_run(&self, record: &mut Record, due: u64, missed: u64) -> Due {
        let around = match record.runnable.iter().position(|range| range.contains(due)) {
            Some(index) => record.runnable.remove(index),
            None => TimeRange { after: record.done, through: due },
        };
        // The times on both sides of `due` stay runnable: the clocks that passed them may have been wrong by different
        // amounts.
        let has_earlier_due_time =
            self.calendar.next(around.after).is_some_and(|first| first < due);
        if has_earlier_due_time {
            keep_runnable(record, TimeRange { after: around.after, through: due - 1 });
        }
        keep_runnable(record, TimeRange { after: due, through: around.through });

        record.done = record.done.max(due);
        record.next = self.calendar.next(record.done);
        record.owed = None;
        record.missed += missed;
        record.run = Some(OpenRun { due, missed, ..OpenRun::default() });
        Due::Now
    }
}

/// Why a holder should distrust its clock, if `now` is more than [`LATE_MAX`] before `done` or after `next`.
pub(in crate::job) fn doubt(record: &Record, now: u64) -> Option<Doubt> {
    if record.done > now.saturating_add(LATE_MAX) {
        return Some(Doubt::Behind);
    }
    // A run that keeps failing explains the delay, and its retry shows what the previous holder's clock read.
    let retry_at = record.run.as_ref().and_then(|run| run.retry_at).unwrap_or(0);
    let is_overdue =
        record.next.is_some_and(|next| now > next.max(retry_at).saturating_add(LATE_MAX));
    is_overdue.then_some(Doubt::Ahead)
}

/// The due times from `first` on, but no more than [`COUNTED_MAX`].
fn due_times(calendar: &Calendar, first: u64) -> impl Iterator<Item = u64> {
    std::iter::successors(Some(first), |time| calendar.next(*time)).take(COUNTED_MAX)
}

/// Adds `range` to `runnable`, unless it is empty.
fn keep_runnable(record: &mut Record, range: TimeRange) {
    if range.length() == 0 {
        return;
    }
    let backlog_end = record.backlog.as_ref().map(|backlog| backlog.times.through);
    let ranges = &mut record.runnable;
    // Evict the shortest range, unless the backlog needs it. The oldest one may be the year that a fast clock has passed.
    let evictable = (0..ranges.len())
        .filter(|index| !backlog_end.is_some_and(|end| ranges[*index].contains(end)));
    if ranges.len() >= RUNNABLE_RANGES_MAX
        && let Some(shortest) = evictable.min_by_key(|index| ranges[*index].length())
    {
        ranges.remove(shortest);
    }
    ranges.push(range);
}

fn is_runnable(record: &Record, time: u64) -> bool {
    record.runnable.iter().any(|range| range.contains(time))
}

const fn due_at(time: Option<u64>, now: u64) -> Due {
    match time {
        Some(time) => Due::after(Duration::from_millis(time.saturating_sub(now))),
        None => Due::Never,
    }
}

/// How late a run may start and still be on time, and by how much clocks may differ, in milliseconds.
const LATE_MAX: u64 = 60_000;

/// How many ranges `runnable` can hold.
const RUNNABLE_RANGES_MAX: usize = 16;

/// At most this many missed times are counted at once, because each takes a search in the calendar.
const COUNTED_MAX: usize = 10_000;
