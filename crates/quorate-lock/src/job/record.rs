//! What a job stores, as JSON. Times are in milliseconds since 1970.
//!
//! The records that `fda78c76` has stored have only `done`, `run`, `last`, `next` and the first six fields of a run, so
//! each other field needs a sensible default.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The record of a job. Only the holder of the job's lock writes it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(super) struct Record {
    /// How far the schedule has advanced. The stored format uses this one field for two purposes:
    ///
    /// - Cron job: a high-water mark that never decreases. A due time up to it can still get a run only if it
    ///   lies in `runnable`.
    /// - Periodic job: the time at which the last finished run began.
    pub(super) done: u64,
    /// The run that has begun and not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) run: Option<OpenRun>,
    /// The last run that succeeded.
    #[serde(rename = "last", default, skip_serializing_if = "Option::is_none")]
    pub(super) last_success: Option<Success>,
    /// The first due time after `done`.
    #[serde(default)]
    pub(super) next: Option<u64>,
    /// The token of the holder that wrote the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) holder: Option<u64>,
    /// The wall clock of that holder at the takeover, or when its latest attempt began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) holder_clock: Option<u64>,
    /// The period of a periodic job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) period: Option<u64>,
    /// The schedule that `next` comes from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) schedule: Option<String>,
    /// The earliest due time of an earlier schedule that no run has followed yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) owed: Option<u64>,
    /// The due times of an earlier schedule that each still need a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) backlog: Option<Backlog>,
    /// The times that `done` has passed without a run. They can still get one, in case the clock that passed them was
    /// wrong. Despite the stored name, this has nothing to do with [`Outcome::Skipped`].
    #[serde(rename = "skipped", default, skip_serializing_if = "Vec::is_empty")]
    pub(super) runnable: Vec<TimeRange>,
    /// How many due times have been missed in all.
    #[serde(default)]
    pub(super) missed: u64,
    /// The failures of the last run, if it was given up.
    #[serde(default)]
    pub(super) gave_up: u32,
    /// That run with its steps, until an operator retries it or the next one begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) given_up_run: Option<OpenRun>,
    /// The latest runs, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) history: Vec<PastRun>,
}

/// The due times of `schedule` within `times`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Backlog {
    pub(super) schedule: String,
    pub(super) times: TimeRange,
}

/// The times after `after`, up to and including `through`. It is stored as a pair.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(from = "(u64, u64)", into = "(u64, u64)")]
pub(super) struct TimeRange {
    pub(super) after: u64,
    pub(super) through: u64,
}

#[cfg(feature = "cron")]
impl TimeRange {
    pub(super) const fn contains(self, time: u64) -> bool {
        self.after < time && time <= self.through
    }

    pub(super) const fn length(self) -> u64 {
        self.through.saturating_sub(self.after)
    }
}

impl From<(u64, u64)> for TimeRange {
    fn from((after, through): (u64, u64)) -> Self {
        Self { after, through }
    }
}

impl From<TimeRange> for (u64, u64) {
    fn from(range: TimeRange) -> Self {
        (range.after, range.through)
    }
}

/// The result of a step. It stays text, because a `serde_json::Value` would sort the keys of its maps.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct StepResult(pub(super) Box<RawValue>);

impl PartialEq for StepResult {
    fn eq(&self, other: &Self) -> bool {
        self.0.get() == other.0.get()
    }
}

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(super) struct OpenRun {
    /// Also identifies the run.
    pub(super) due: u64,
    /// The first attempt is 1.
    pub(super) attempt: u32,
    pub(super) node: String,
    /// The fencing token of the attempt.
    pub(super) token: u64,
    /// The results of finished steps.
    #[serde(default)]
    pub(super) steps: BTreeMap<String, StepResult>,
    /// Why the last failed attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) error: Option<String>,
    /// The finished steps whose results could not be stored.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) steps_without_result: BTreeSet<String>,
    /// Set before the work is called, so that a successor can tell that the node died.
    #[serde(default)]
    pub(super) running: bool,
    /// Whether the running attempt has been told to end, so that it is no failure if its process exits first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) was_told_to_end: bool,
    /// Whether the running attempt should have ended, but its work cannot be stopped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_stuck: bool,
    /// When the latest attempt began.
    #[serde(default)]
    pub(super) began: u64,
    #[serde(default)]
    pub(super) failures: u32,
    /// How many of the latest failures in a row were losses of the node.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) lost_nodes: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) retry_at: Option<u64>,
    /// The operator's request that started the latest attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) request: Option<u64>,
    /// The pause during which an operator asked for the latest attempt. That pause doesn't hold the attempt back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) during_pause: Option<u64>,
    /// Whether an operator has asked for this run.
    #[serde(default)]
    pub(super) manual: bool,
    /// How many due times were missed just before this run.
    #[serde(default)]
    pub(super) missed: u64,
}

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(super) struct Success {
    pub(super) due: u64,
    pub(super) at: u64,
    pub(super) node: String,
}

/// An entry in the history of a job. Times are in milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PastRun {
    /// When the run was due.
    pub due_ms: u64,
    /// When its last attempt began.
    pub began_ms: u64,
    /// When that attempt ended, or when its node was found dead.
    pub ended_ms: u64,
    /// The node of that attempt; empty if it has no name.
    pub node: String,
    /// How it ended.
    pub outcome: Outcome,
    /// The number of attempts.
    pub attempts: u32,
    /// Why the last failed attempt failed.
    pub error: Option<String>,
    /// Whether an operator asked for the run.
    pub is_manual: bool,
    /// How many due times were missed before it.
    pub missed: u64,
    /// Whether `error` is not from the work itself: its node died or lost the job's lock.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_node_lost: bool,
}

/// How a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Outcome {
    /// The work returned successfully.
    Succeeded,
    /// The work of a job without a schedule failed, and will be restarted.
    Failed,
    /// The run failed as often as [`attempts`](super::Job::attempts) allows.
    GaveUp,
    /// An operator cancelled the run.
    Cancelled,
    /// A shutdown cut the attempt short. The run continues with the next attempt.
    Interrupted,
    /// The run was too late to start.
    Skipped,
    /// An outcome of a later release.
    #[serde(other)]
    Other,
}

impl Record {
    /// Whether the newest run in the history did not succeed.
    pub(super) fn last_run_was_unsuccessful(&self) -> bool {
        self.history.first().is_some_and(|past| past.outcome != Outcome::Succeeded)
    }

    /// Reads a record, and fills in what the stored records of 0.1.0 lack.
    pub(super) fn parse(text: &[u8]) -> serde_json::Result<Self> {
        let mut record: Self = serde_json::from_slice(text)?;
        if record.holder.is_none()
            && let Some(run) = &mut record.run
        {
            run.running = run.error.is_none();
            // Every attempt has failed, except the one that is still running.
            run.failures = if run.running { run.attempt.saturating_sub(1) } else { run.attempt };
        }
        Ok(record)
    }

    /// Adds the open run to the history, and leaves it open.
    pub(super) fn remember_open_run(&mut self, outcome: Outcome, now: u64) {
        if let Some(run) = self.run.clone() {
            self.remember(&run, outcome, now);
        }
    }

    /// Adds `run` to the history.
    pub(super) fn remember(&mut self, run: &OpenRun, outcome: Outcome, now: u64) {
        let past = PastRun {
            due_ms: run.due,
            began_ms: run.began,
            ended_ms: now,
            node: run.node.clone(),
            outcome,
            attempts: run.attempt,
            error: run.error.clone(),
            is_manual: run.manual,
            missed: run.missed,
            is_node_lost: run.lost_nodes > 0,
        };
        self.history.insert(0, past);
        self.history.truncate(HISTORY_MAX);
    }
}

pub(super) fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all keys are text")
}

const fn is_zero(count: &u32) -> bool {
    *count == 0
}

const HISTORY_MAX: usize = 10;
