//! [`Clocks`]: the monotonic clock and the wall clock of a job's holder, and when it distrusts the latter.

use std::convert::Infallible;
use std::time::Duration;

use quorate_core::internal::reserved_names;
use quorate_core::{BootClock, Clock as _, Instant, LockService, millis, since_1970};

use super::commands::Commands;
use super::record::Record;
use super::rules::{Doubt, Now, Rules};
use super::store_retries::RetryingStore;
use crate::paused_time::check_interval;

pub(super) struct Clocks {
    /// When the last attempt began, or else the takeover.
    began: Instant,
    /// When the last attempt ended, or else the takeover.
    ended: Instant,
    /// The last readings of both clocks.
    last: (Instant, u64),
    /// How far the wall clock jumped, relative to the monotonic clock, between the last two readings.
    last_jump: Duration,
    /// Whether the wall clock has been accepted. A takeover or a jump of more than a minute resets this.
    is_trusted: bool,
    yielded_at: Option<Instant>,
}

impl Clocks {
    pub(super) fn new() -> Self {
        let now = BootClock.now();
        Self {
            began: now,
            ended: now,
            last: (now, wall_clock()),
            last_jump: Duration::ZERO,
            is_trusted: false,
            yielded_at: None,
        }
    }

    pub(super) fn take_over(&mut self) {
        *self = Self { yielded_at: self.yielded_at, ..Self::new() };
    }

    pub(super) fn attempt_begins(&mut self) {
        self.began = BootClock.now();
    }

    pub(super) fn attempt_ends(&mut self) {
        self.ended = BootClock.now();
    }

    pub(super) fn read(&mut self) -> Now {
        self.update_readings();
        let (now, wall) = self.last;
        Now { wall, since_begin: now.since(self.began), since_end: now.since(self.ended) }
    }

    /// Reads both clocks, and notices if the wall clock has jumped since the last reading.
    fn update_readings(&mut self) {
        let now = BootClock.now();
        let wall = wall_clock();
        let (then, wall_then) = std::mem::replace(&mut self.last, (now, wall));
        let expected_wall = wall_then.saturating_add(millis(now.since(then)));
        self.last_jump = Duration::from_millis(wall.abs_diff(expected_wall));
        if self.last_jump > MINUTE {
            self.is_trusted = false;
        }
    }

    /// Sleeps for `wait`, but at most for a minute, and wakes early if the wall clock jumps.
    pub(super) async fn sleep(&mut self, wait: Duration) {
        // Tokio's timers stop in suspend, so the boot clock decides.
        let now = BootClock.now();
        let mut end = now + wait.min(check_interval(MINUTE));
        // The holder may yield again then, even if something has woken it in between.
        if let Some(yielded_at) = self.yielded_at
            && yielded_at + MINUTE > now
        {
            end = end.min(yielded_at + MINUTE);
        }
        while BootClock.now() < end {
            self.update_readings();
            if self.last_jump >= JUMP_MIN {
                return;
            }
            tokio::time::sleep(end.since(BootClock.now()).min(check_interval(LOOK_AGAIN))).await;
        }
    }

    /// Whether the holder should let a node with a better clock take the job. It does so at most once a minute, so that
    /// the job still runs if all clocks agree, as they do after an outage.
    pub(super) fn should_yield(
        &mut self,
        job: &str,
        rules: &Rules,
        record: &Record,
        commands: Commands,
    ) -> bool {
        let now = self.read().wall;
        let has_yielded = self.yielded_at.is_some_and(|at| BootClock.now().since(at) < MINUTE);
        let doubt = if has_yielded { None } else { rules.doubt(record, commands, now) };
        let why = match doubt {
            Some(Doubt::Behind) => {
                "this machine's clock is behind the job's record: it is slow, or another one was fast"
            }
            Some(Doubt::Ahead) if !self.is_trusted => {
                "the job is overdue: it was not running, or this machine's clock is fast"
            }
            Some(Doubt::Ahead) | None => {
                if !commands.paused {
                    self.is_trusted = true;
                }
                return false;
            }
        };
        tracing::warn!(job, "{why}. Offering the job to other nodes for a second");
        self.yielded_at = Some(BootClock.now());
        true
    }
}

/// For a process that waits for a job: warns whenever the holder's clock turns out to be ahead. The holder itself cannot
/// know that, and runs the job early.
pub(super) async fn warn_of_fast_holder(store: &RetryingStore<impl LockService>) -> Infallible {
    let key = reserved_names::job_record(&store.job);
    let mut warned_at = None;
    let mut pause = FIRST_COMPARISON_AFTER;
    loop {
        tokio::time::sleep(pause).await;
        pause = check_interval(MINUTE);
        // The wait for the lock reports the errors of the store, and the holder an unreadable record.
        let Ok(Some((text, _))) = store.service.get(&key).await else { continue };
        let Ok(Record { holder_clock: Some(reading), .. }) = Record::parse(&text) else { continue };
        let ahead = Duration::from_secs(reading.saturating_sub(wall_clock()) / 1_000);
        if ahead > MINUTE && warned_at.replace(reading) != Some(reading) {
            tracing::warn!(
                job = &*store.job,
                "the clock of the job's holder is at least {ahead:?} ahead of this machine's, so the job may run \
                 early: correct the clock that is wrong"
            );
        }
    }
}

/// The milliseconds since 1970, which all nodes share.
pub(super) fn wall_clock() -> u64 {
    millis(since_1970())
}

const MINUTE: Duration = Duration::from_secs(60);

/// A process that gets the job sooner than this has no holder to compare its clock with.
const FIRST_COMPARISON_AFTER: Duration = Duration::from_secs(2);

/// A smaller difference between the clocks is drift, and does not end a sleep.
const JUMP_MIN: Duration = Duration::from_millis(100);

/// How long a job sleeps without reading the wall clock.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
