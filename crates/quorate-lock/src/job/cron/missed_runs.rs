//! Which due times of a cron schedule get a run. Each starts at most one, whatever the clocks say.
//!
//! `done` never goes down, so nothing runs twice. On its own, that would let a clock that is a year ahead silence the job
//! for a year. Whatever `done` passes without a run is therefore kept in `skipped`, and a holder whose clock is behind
//! `done` runs those times as it reaches them.

use std::time::Duration;

use super::parser::Calendar;
use crate::job::record::{OpenRun, Outcome, Record};
use crate::job::rules::Doubt;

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
                skipped: vec![(0, now)],
                ..Record::default()
            };
        };
        if record.holder.is_none() {
            // An older release names no schedule, and raises `done` only when a run ends.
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

    /// Opens the run that is due, if there is one. Returns the time until the next decision.
    pub(in crate::job) fn open_due_run(&self, record: &mut Record, now: u64) -> Duration {
        if let Some(owed) = record.owed
            && owed <= now
            && is_skipped(record, owed)
            && !self.is_too_late(owed, now)
        {
            return self.open(record, owed, 0);
        }
        if doubt(record, now) == Some(Doubt::Behind) {
            return self.open_skipped_run(record, now);
        }
        let Some(next) = record.next.filter(|next| *next <= now) else {
            return until(record.next, now);
        };
        let latest = self.calendar.latest(now).unwrap_or(next).max(next);
        let due = if self.missed == Missed::All { next } else { latest };
        let earlier = std::iter::successors(Some(next), |time| self.calendar.next(*time));
        let missed = earlier.take_while(|time| *time < due).take(COUNTED_MAX).count() as u64;
        if !self.is_too_late(due, now) {
            return self.open(record, due, missed);
        }
        self.pass(record, due);
        record.missed += missed + 1;
        let run = OpenRun { due, began: now, missed, ..OpenRun::default() };
        record.remember(&run, Outcome::Skipped, now);
        until(record.next, now)
    }

    /// For a holder whose clock is behind `done`: opens a run for the time that it has just reached, if an earlier
    /// holder passed that time without one.
    fn open_skipped_run(&self, record: &mut Record, now: u64) -> Duration {
        if let Some(due) = self.calendar.latest(now)
            && now - due <= LATE_MAX
            && is_skipped(record, due)
        {
            return self.open(record, due, 0);
        }
        until(self.calendar.next(now), now)
    }

    /// Lets the holder's schedule apply from `now` on. The next due time of the earlier schedule still gets its run.
    ///
    /// Without that, a rollout from 02:00 to 03:00 would skip a day if the new version held the job at 02:00 and the
    /// old one at 03:00.
    fn change_schedule(&self, record: &mut Record, now: u64) {
        record.owed = record.owed.into_iter().chain(record.next).min();
        record.schedule = Some(self.calendar.name().to_owned());
        self.pass(record, now);
    }

    fn is_too_late(&self, due: u64, now: u64) -> bool {
        self.missed == Missed::Skip && now - due > LATE_MAX
    }

    /// Raises `done` to `time` without a run.
    fn pass(&self, record: &mut Record, time: u64) {
        skip(record, (record.done, time));
        record.done = record.done.max(time);
        record.next = self.calendar.next(record.done);
    }

    /// Opens the run for `due`, which is above `done` or in `skipped`, and makes sure that it is neither from now on.
    fn open(&self, record: &mut Record, due: u64, missed: u64) -> Duration {
        let around = record.skipped.iter().position(|range| contains(*range, due));
        let (from, to) = match around {
            Some(index) => record.skipped.remove(index),
            None => (record.done, due),
        };
        // Both halves matter: the clocks that passed them may have been wrong by different amounts.
        if self.calendar.next(from).is_some_and(|first| first < due) {
            skip(record, (from, due - 1));
        }
        skip(record, (due, to));
        record.done = record.done.max(due);
        record.next = self.calendar.next(record.done);
        record.owed = None;
        record.missed += missed;
        record.run = Some(OpenRun { due, missed, ..OpenRun::default() });
        Duration::ZERO
    }
}

/// Why a holder should distrust its clock, if `now` is more than [`LATE_MAX`] before `done` or after `next`.
pub(in crate::job) fn doubt(record: &Record, now: u64) -> Option<Doubt> {
    if record.done > now.saturating_add(LATE_MAX) {
        return Some(Doubt::Behind);
    }
    let is_overdue = record.next.is_some_and(|next| now > next.saturating_add(LATE_MAX));
    is_overdue.then_some(Doubt::Ahead)
}

/// Adds a range to `skipped`, unless it is empty.
fn skip(record: &mut Record, (from, to): (u64, u64)) {
    if from >= to {
        return;
    }
    let ranges = &mut record.skipped;
    let length = |(from, to): (u64, u64)| to.saturating_sub(from);
    // Evict the shortest range. The oldest one may be the year that a fast clock has passed.
    if ranges.len() >= SKIPPED_MAX
        && let Some(shortest) = (0..ranges.len()).min_by_key(|index| length(ranges[*index]))
    {
        ranges.remove(shortest);
    }
    ranges.push((from, to));
}

fn is_skipped(record: &Record, time: u64) -> bool {
    record.skipped.iter().any(|range| contains(*range, time))
}

const fn contains((from, to): (u64, u64), time: u64) -> bool {
    from < time && time <= to
}

fn until(time: Option<u64>, now: u64) -> Duration {
    time.map_or(Duration::MAX, |time| Duration::from_millis(time.saturating_sub(now)))
}

/// How late a run may start and still be on time, and by how much clocks may differ, in milliseconds.
const LATE_MAX: u64 = 60_000;

const SKIPPED_MAX: usize = 16;

/// At most this many missed times are counted at once, because each takes a search in the calendar.
const COUNTED_MAX: usize = 10_000;
