//! [`JobStatus`]: a job as operators see it.

use quorate_core::FencingToken;
use serde::Serialize;

use super::clocks::wall_clock;
use super::commands::Commands;
use super::owner_name::node_of;
use super::record::{OpenRun, PastRun, Record};
use super::rules::{CONTINUOUS, has_just_failed};

/// The status of a job. Times are in milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct JobStatus {
    /// The name of the job.
    pub name: String,
    /// What it is doing.
    pub state: JobState,
    /// The instance that holds it: its node, `HOST:PID`, or the name that it has given to [`Job::on`](super::Job::on).
    pub node: Option<String>,
    /// The cron expression and time zone, the period, or `continuous`.
    pub schedule: Option<String>,
    /// When the next run is due.
    pub next_ms: Option<u64>,
    /// The run that has begun and not ended.
    pub run: Option<CurrentRun>,
    /// The run that was given up, as long as [`Jobs::retry`](super::Jobs::retry) can resume it.
    pub given_up_run: Option<CurrentRun>,
    /// The last run that succeeded.
    pub last: Option<LastSuccess>,
    /// The failed attempts of the current run, or of the last one if it was given up. 0 while the job is paused.
    pub failed_attempts: u32,
    /// Whether the current run has failed attempts only because its nodes died or lost the job's lock.
    pub has_only_lost_nodes: bool,
    /// Whether the running attempt should have ended, but its Python function has not returned.
    pub is_stuck: bool,
    /// How many due times have been missed in all.
    pub missed: u64,
    /// Whether the job is paused. An attempt may still be running.
    pub is_paused: bool,
    /// Whether a request to run now or to retry is pending.
    pub is_run_requested: bool,
    /// Whether the current run is cancelled, but no holder has ended it yet.
    pub is_cancel_requested: bool,
    /// Whether the holder is still taking over, and so leaves commands pending.
    pub ignores_commands: bool,
    /// The last ten runs, the newest first. A continuous job lists only those that did not succeed.
    pub history: Vec<PastRun>,
    /// When the first run that has not begun is due. Unlike `next_ms`, it moves on as soon as the
    /// run of a periodic job begins.
    #[serde(skip)]
    pub upcoming_ms: Option<u64>,
    /// Whether the last run that has ended was given up, whatever the job is doing now.
    #[serde(skip)]
    pub has_given_up: bool,
}

/// What a job is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum JobState {
    /// It waits for its next due time.
    Idle,
    /// An attempt is running.
    Running,
    /// A run waits for its next attempt.
    Retrying,
    /// The last run was given up.
    GaveUp,
    /// An operator has paused it.
    Paused,
    /// No process holds it.
    NotOffered,
}

/// A run that has begun and is not finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct CurrentRun {
    /// When it was due.
    pub due_ms: u64,
    /// The number of its latest attempt, from 1.
    pub attempt: u32,
    /// Why the last failed attempt failed. A lost node is left out once the job runs again, unless that keeps happening.
    pub error: Option<String>,
    /// When the next attempt is due, after a failure.
    pub retry_ms: Option<u64>,
}

/// The last run that succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct LastSuccess {
    /// When it ended.
    pub ended_ms: u64,
    /// Its node; empty if that has no name.
    pub node: String,
}

impl CurrentRun {
    fn new(run: &OpenRun) -> Self {
        let has_recovered = run.running && run.lost_nodes > 0 && run.failures < FAILING_FROM;
        Self {
            due_ms: run.due,
            attempt: run.attempt,
            error: if has_recovered { None } else { run.error.clone() },
            retry_ms: run.retry_at,
        }
    }
}

/// Fewer failures in a row are what retries are for. A crash of the holder is one, too.
pub(super) const FAILING_FROM: u32 = 3;

impl JobStatus {
    /// A record that cannot be read counts as empty, so that the job can still be listed and forgotten.
    pub(super) fn parse(
        name: &str,
        record: Option<impl AsRef<[u8]>>,
        commands: Option<impl AsRef<[u8]>>,
        holder: Option<(String, FencingToken)>,
    ) -> Self {
        let record = record.and_then(|text| Record::parse(text.as_ref()).ok());
        let commands = commands.and_then(|text| serde_json::from_slice(text.as_ref()).ok());
        Self::new(name, record.unwrap_or_default(), commands.unwrap_or_default(), holder)
    }

    pub(super) fn is_continuous(&self) -> bool {
        self.schedule.as_deref() == Some(CONTINUOUS)
    }

    pub(super) fn new(
        name: &str,
        record: Record,
        commands: Commands,
        holder: Option<(String, FencingToken)>,
    ) -> Self {
        let Record { run, last_success, gave_up, given_up_run, .. } = &record;
        let state = match run {
            Some(run) if run.running && holder.is_some() => JobState::Running,
            _ if commands.paused => JobState::Paused,
            _ if holder.is_none() && !has_just_failed(&record, wall_clock()) => {
                JobState::NotOffered
            }
            Some(_) => JobState::Retrying,
            None if *gave_up > 0 => JobState::GaveUp,
            None => JobState::Idle,
        };
        let failures = match run {
            Some(run) if run.failures > 0 => run.failures,
            _ => *gave_up,
        };
        let upcoming_ms = match (run, record.period) {
            (Some(run), Some(period)) => Some(run.due.saturating_add(period)),
            _ => record.next,
        };
        // A request may have arrived just as the work began by itself.
        let needs_no_request =
            state == JobState::Running && record.schedule.as_deref() == Some(CONTINUOUS);
        Self {
            name: name.to_owned(),
            upcoming_ms,
            has_given_up: *gave_up > 0,
            state,
            node: holder.as_ref().and_then(|(owner, _)| node_of(owner)).map(str::to_owned),
            run: run.as_ref().map(CurrentRun::new),
            given_up_run: given_up_run.as_ref().map(CurrentRun::new),
            last: last_success
                .as_ref()
                .map(|last| LastSuccess { ended_ms: last.at, node: last.node.clone() }),
            failed_attempts: if commands.paused { 0 } else { failures },
            has_only_lost_nodes: run
                .as_ref()
                .is_some_and(|run| run.failures > 0 && run.lost_nodes >= run.failures),
            is_stuck: state == JobState::Running && run.as_ref().is_some_and(|run| run.is_stuck),
            is_paused: commands.paused,
            is_run_requested: (commands.run.is_some() && !needs_no_request)
                || given_up_run.as_ref().is_some_and(|run| commands.reopens(run)),
            is_cancel_requested: run.as_ref().is_some_and(|run| commands.cancel == Some(run.due)),
            ignores_commands: holder.is_some_and(|(_, token)| record.holder != Some(token.0)),
            schedule: record.schedule,
            next_ms: record.next,
            missed: record.missed,
            history: record.history,
        }
    }
}
