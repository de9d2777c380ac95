//! [`Clocks`]: the monotonic clock and the wall clock of a job's holder, and when it distrusts the latter.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant, millis, since_1970};

use super::record::{Commands, Record};
use super::rules::{Doubt, Now, Rules};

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
        let end = BootClock.now() + wait.min(MINUTE);
        while BootClock.now() < end {
            self.update_readings();
            if self.last_jump >= JUMP_MIN {
                return;
            }
            tokio::time::sleep(end.since(BootClock.now()).min(LOOK_AGAIN)).await;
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

/// The milliseconds since 1970, which all nodes share.
pub(super) fn wall_clock() -> u64 {
    millis(since_1970())
}

const MINUTE: Duration = Duration::from_secs(60);

/// A smaller difference between the clocks is drift, and does not end a sleep.
const JUMP_MIN: Duration = Duration::from_millis(100);

/// How long a job sleeps without reading the wall clock.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
