//! [`Commands`]: what operators want from a job, and how each command and its fulfilment change that.
//!
//! Release `5b78d025` knows `paused`, `run` and `cancel`, and drops the other fields when it writes. A request without
//! them is fulfilled by the next attempt that isn't the first of a scheduled run, as in that release.

use serde::{Deserialize, Serialize};

use super::record::OpenRun;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Commands {
    pub(super) paused: bool,
    /// How often the job was paused. It tells the current pause from an earlier one.
    pub(super) pauses: u64,
    /// The random ID of the pending requests to run now, if there are any.
    pub(super) run: Option<u64>,
    /// The due time of the waiting run that a request retries.
    pub(super) retry: Option<u64>,
    /// Whether a request asks for a run of its own.
    pub(super) extra: bool,
    /// The due time of the run to cancel.
    pub(super) cancel: Option<u64>,
    /// The run to resume after it was given up. This doesn't use `run`, for which an older holder would start a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reopen: Option<LastAttempt>,
}

/// The attempt after which a run was given up. The next one has another number, so a request is obeyed only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LastAttempt {
    due: u64,
    attempt: u32,
}

impl Commands {
    /// A request from before a pause must not start an attempt during it.
    pub(super) const fn pause(&mut self) {
        self.paused = true;
        self.pauses = self.pauses.wrapping_add(1);
        self.reopen = None;
        self.withdraw_requests();
    }

    /// The number of the current pause; `None` if the job isn't paused.
    pub(super) fn current_pause(self) -> Option<u64> {
        self.paused.then_some(self.pauses)
    }

    /// Adds a request to run now. `waiting` is the due time of the run that waits for its next attempt.
    pub(super) fn request_run(&mut self, id: u64, waiting: Option<u64>) {
        self.run.get_or_insert(id);
        if waiting.is_some() && waiting != self.cancel {
            self.retry = waiting;
        } else {
            self.extra = true;
        }
    }

    /// Asks to resume the run `due`, which was given up after `attempt`.
    pub(super) fn request_reopening(&mut self, due: u64, attempt: u32) {
        self.reopen = Some(LastAttempt { due, attempt });
        // A cancellation may have come too late for that attempt.
        self.cancel.take_if(|cancelled| *cancelled == due);
    }

    /// Whether an operator wants the `given_up` run to be resumed.
    pub(super) fn reopens(self, given_up: &OpenRun) -> bool {
        self.reopen == Some(LastAttempt { due: given_up.due, attempt: given_up.attempt })
    }

    /// Removes the request `id`, for which an attempt of the run `due` is about to begin. Repeating this changes nothing.
    pub(super) fn fulfil(&mut self, id: u64, due: u64) {
        if self.run != Some(id) {
            return;
        }
        if self.retry == Some(due) && self.extra {
            // A new ID tells the next holder that this attempt has begun.
            self.run = Some(id.wrapping_add(1));
            self.retry = None;
        } else {
            self.withdraw_requests();
        }
    }

    /// Removes the request to retry the run `due`, which has ended.
    pub(super) fn drop_retry(&mut self, due: u64) {
        if self.retry != Some(due) {
            return;
        }
        self.retry = None;
        if !self.extra {
            self.run = None;
        }
    }

    const fn withdraw_requests(&mut self) {
        self.run = None;
        self.retry = None;
        self.extra = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_to_reopen_a_run_is_nothing_that_an_older_holder_acts_on() {
        let mut commands = Commands::default();
        commands.request_reopening(7, 2);
        assert_eq!(Commands { reopen: None, ..commands }, Commands::default());
    }
}
