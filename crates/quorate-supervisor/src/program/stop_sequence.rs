//! [`StopSequence`]: when the steps that stop a program are due.
//!
//! 1. The stop command runs. Without one, or if it fails, the program gets SIGTERM.
//! 2. All its descendants get SIGTERM.
//! 3. They get SIGKILL.
//!
//! The next primary can begin a third of the lease after this node has lost the role. The last step comes after a quarter.

use std::time::Duration;

use quorate_core::Instant;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Ask,
    TerminateAll,
    Kill,
}

/// A step can be brought forward, but never postponed.
#[derive(Debug)]
pub(super) struct StopSequence {
    lease: Duration,
    terminate_at: Instant,
    kill_at: Instant,
    timeout_at: Instant,
}

impl StopSequence {
    /// The sequence of a planned move.
    pub(super) fn new(now: Instant, stop_timeout: Duration, lease: Duration) -> Self {
        let terminate_at = now + stop_timeout;
        let kill_at = terminate_at + lease / 4;
        Self { lease, terminate_at, kill_at, timeout_at: kill_at }
    }

    /// The role was lost, or the program failed, at `since`.
    pub(super) fn hurry(&mut self, since: Instant) {
        self.terminate_at = self.terminate_at.min(since + self.lease / 6);
        self.kill_at = self.kill_at.min(since + self.lease / 4);
    }

    /// The first step is over, because the program has crashed and the stop command has ended.
    pub(super) fn skip_first_step(&mut self, now: Instant) {
        self.terminate_at = self.terminate_at.min(now);
        self.kill_at = self.kill_at.min(now + self.lease / 12);
    }

    pub(super) fn step(&self, now: Instant) -> Step {
        if now >= self.kill_at {
            Step::Kill
        } else if now >= self.terminate_at {
            Step::TerminateAll
        } else {
            Step::Ask
        }
    }

    /// Whether the time for the stop command is up. It may outlast the lease, because a late cleanup is better than none.
    pub(super) fn has_timed_out(&self, now: Instant) -> bool {
        now >= self.timeout_at
    }
}
