//! [`Deadlines`]: how a transaction or an update divides its timeout.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadlines {
    last_turn: Instant,
    last_commit: Instant,
    end: Instant,
}

impl Deadlines {
    /// The deadlines of a call that begins now.
    pub(crate) fn new(timeout: Duration) -> Self {
        let now = BootClock.now();
        let tenth = timeout / 10;
        Self { last_turn: now + tenth * 8, last_commit: now + tenth * 9, end: now + timeout }
    }

    /// How long the call may still wait for a turn or a claim. In an overloaded queue, everyone is served at the last
    /// moment, so that moment must leave time for an attempt.
    pub(crate) fn until_last_turn(&self) -> Duration {
        self.last_turn.since(BootClock.now())
    }

    /// How long a commit may still begin. One just before the end would only have an unknown outcome.
    pub(crate) fn until_last_commit(&self) -> Duration {
        self.last_commit.since(BootClock.now())
    }

    pub(crate) fn until_end(&self) -> Duration {
        self.end.since(BootClock.now())
    }
}
