//! [`Commands`]: what operators want from a job, and how each command and its fulfilment change that.
//!
//! Release `5b78d025` knows `paused`, `run` and `cancel`, and drops the other fields when it writes. A request without
//! them is fulfilled by the next attempt that isn't the first of a scheduled run, as in that release.

use quorate_core::mutant;
use serde::{Deserialize, Serialize};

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
}

impl Commands {
    /// A request from before a pause must not start an attempt during it.
    pub(super) fn pause(&mut self) {
        self.paused = true;
        self.pauses = self.pauses.wrapping_add(1);
        if !mutant!("pause-keeps-requests") {
            self.withdraw_requests();
        }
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
