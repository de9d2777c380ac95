//! [`Deadlines`]: how a transaction divides its timeout.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};

#[derive(Debug, Clone, Copy)]
pub(super) struct Deadlines {
    first_claim: Instant,
    last_turn: Instant,
    last_commit: Instant,
    end: Instant,
}

impl Deadlines {
    /// The deadlines of a call that begins now.
    pub(super) fn new(timeout: Duration) -> Self {
        let now = BootClock.now();
        let tenth = timeout / 10;
        Self {
            first_claim: now + tenth,
            last_turn: now + tenth * 8,
            last_commit: now + tenth * 9,
            end: now + timeout,
        }
    }

    /// Whether the call has taken so long that it should stop racing other processes.
    pub(super) fn is_time_to_claim(&self) -> bool {
        BootClock.now() >= self.first_claim
    }

    /// How long the call may still wait for a turn. In an overloaded queue, everyone gets their turn at the last moment,
    /// so that moment must leave time for an attempt.
    pub(super) fn until_last_turn(&self) -> Duration {
        self.last_turn.since(BootClock.now())
    }

    /// How long a commit may still begin. One just before the end would only have an unknown outcome.
    pub(super) fn until_last_commit(&self) -> Duration {
        self.last_commit.since(BootClock.now())
    }

    pub(super) fn until_end(&self) -> Duration {
        self.end.since(BootClock.now())
    }
}
