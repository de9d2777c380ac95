//! [`JobStatusChecks`]: compares the status of the jobs, and the health summary, with what the work really does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate::jobs::{JobState, JobStatus, Outcome};
use quorate::status::ClusterId;

use super::conditions::Conditions;
use super::findings::{Findings, Invariant};
use super::work::{Attempt, Name, Works};
use super::{FIRST_DAY, World, millis, seconds};
use crate::product::options::{CLIENT, JOBS, MISBEHAVIOUR, PRIMARY};

/// The error with which work returns when its lock tells it to end.
pub(crate) const TOLD_TO_END: &str = "told to end";

/// Part of each error with which the work misbehaves.
pub(crate) const ON_PURPOSE: &str = "on purpose";

/// What was true about a job before its status was read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Before {
    cluster: ClusterId,
    name: Name,
    at: Duration,
    alive: Option<Attempt>,
    newest: Option<Attempt>,
    owed: Option<u64>,
}

impl Before {
    pub(crate) fn new(cluster: ClusterId, name: Name, works: &Works, at: Duration) -> Self {
        let alive = works.alive(cluster, name);
        let newest = works.newest(cluster, name);
        Self { cluster, name, at, alive, newest, owed: works.owed(cluster, name) }
    }
}

#[derive(Default)]
pub(crate) struct JobStatusChecks {
    /// The due times of the runs that the history lists as succeeded on each pod.
    succeeded: BTreeMap<(Name, String), BTreeSet<u64>>,
    /// The errors that the work has not caused, by the job and the due time of their run.
    other_errors: BTreeSet<(Name, u64, String)>,
    /// When the status of each job was last read.
    read_at: BTreeMap<Name, Duration>,
    /// Since when each job has been `Running` without an attempt, and its newest attempt.
    phantoms: BTreeMap<Name, (Duration, Option<Attempt>)>,
    /// The data that a requested report had yet to read, if its last status showed neither a request nor a run.
    lost_request: Option<u64>,
    /// Since when each job has had a run to start, and its newest attempt.
    waiting: BTreeMap<Name, (Duration, Option<Attempt>)>,
    /// Since when the feed has given up, without a command for it.
    given_up_since: Option<Duration>,
    /// When the feed last got a command, or was seen to be paused.
    feed_held_at: Duration,
    /// When a pod was last asked for a summary that said "All is well".
    all_well_at: Duration,
}

impl JobStatusChecks {
    pub(crate) fn saw(
        &mut self,
        before: Before,
        status: &JobStatus,
        works: &mut Works,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        if let Some(attempt) = before.alive
            && status.state != JobState::Running
        {
            works.saw_not_running(attempt);
        }
        self.check_running(before, status, works, conditions, findings);
        self.check_successes(before.name, status, works, findings);
        self.check_failures(before, status, conditions, findings);
        self.check_start(before, status, conditions, findings);
        match before.name {
            Name::Report => self.check_request(before, status, works, findings),
            Name::Feed => self.check_summary(status, conditions, findings),
            _ => {}
        }
    }

    /// An attempt is recorded a moment before it begins, and after it has ended.
    fn check_running(
        &mut self,
        before: Before,
        status: &JobStatus,
        works: &Works,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        let Before { cluster, name, at, alive, newest, .. } = before;
        let is_phantom = status.state == JobState::Running
            && alive.is_none()
            && works.newest(cluster, name) == newest;
        if !is_phantom || self.phantoms.get(&name).is_some_and(|(_, last)| *last != newest) {
            self.phantoms.remove(&name);
            return;
        }
        let (since, _) = *self.phantoms.entry(name).or_insert_with(|| (conditions.now(), newest));
        if at > since + seconds(3) && conditions.is_quiet_since(since) {
            findings.violate(Invariant::TrueStatus, "`Running` means running", name.as_str());
        }
    }

    fn check_successes(
        &mut self,
        name: Name,
        status: &JobStatus,
        works: &Works,
        findings: &mut Findings,
    ) {
        for run in status.history.iter().filter(|run| run.outcome == Outcome::Succeeded) {
            let succeeded = self.succeeded.entry((name, run.node.clone())).or_default();
            succeeded.insert(run.due_ms);
            if succeeded.len() > works.finished(name, &run.node) {
                let detail = format_args!("{} on {}", status.name, run.node);
                findings.violate(Invariant::TrueStatus, "`Succeeded` means finished", detail);
            }
        }
    }

    fn check_failures(
        &mut self,
        before: Before,
        status: &JobStatus,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        // A death shows only after the takeover.
        let last_read = self.read_at.insert(before.name, before.at).unwrap_or_default();
        let since = last_read.saturating_sub(seconds(5));
        let current = status.run.iter().map(|run| (run.due_ms, &run.error));
        let past = status.history.iter().map(|run| (run.due_ms, &run.error));
        for (due, error) in current.chain(past) {
            let Some(error) = error else { continue };
            let is_unexplained = !error.contains(ON_PURPOSE)
                && self.other_errors.insert((before.name, due, error.clone()))
                && conditions.is_quiet_since(since);
            if error == TOLD_TO_END || is_unexplained {
                let detail = format_args!("{}: {error}", status.name);
                findings.violate(Invariant::FreeStops, "a stop counts as no failure", detail);
            }
        }
    }

    /// The parts of a status are read one by one, so a single status may miss both a request and its run.
    fn check_request(
        &mut self,
        before: Before,
        status: &JobStatus,
        works: &Works,
        findings: &mut Findings,
    ) {
        let is_idle = status.state == JobState::Idle && !status.is_run_requested;
        let is_unchanged = works.owed(before.cluster, before.name) == before.owed;
        let lost = if is_idle && is_unchanged { before.owed } else { None };
        if lost.is_some() && lost == self.lost_request {
            findings.violate(
                Invariant::CommandsObeyed,
                "a requested run happens",
                "the report is idle",
            );
        }
        self.lost_request = lost;
    }

    /// An attempt that is requested or due must start soon. Otherwise the next due time could hide that a request was missed.
    fn check_start(
        &mut self,
        before: Before,
        status: &JobStatus,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        let Before { name, at, newest, .. } = before;
        let due_ms = match (status.state, &status.run) {
            (JobState::Idle | JobState::GaveUp, _) => status.next_ms,
            (JobState::Retrying, Some(run)) => Some(run.retry_ms.unwrap_or(0)),
            _ => None,
        };
        let is_due = due_ms.is_some_and(|due| millis(due) < FIRST_DAY + at)
            && !conditions.has_had_wrong_clock();
        // An extra run follows the open one.
        let is_requested = status.is_run_requested && status.run.is_none();
        let is_waiting = is_due || is_requested;
        if !is_waiting || self.waiting.get(&name).is_some_and(|(_, last)| *last != newest) {
            self.waiting.remove(&name);
            return;
        }
        let (since, _) = *self.waiting.entry(name).or_insert_with(|| (conditions.now(), newest));
        if at <= since + START_MAX || !conditions.is_quiet_since(at - START_MAX) {
            return;
        }
        if is_requested {
            findings.violate(Invariant::CommandsObeyed, "a requested run starts", name.as_str());
        } else {
            findings.violate(Invariant::Rest, "an attempt starts when it is due", name.as_str());
        }
    }

    fn check_summary(
        &mut self,
        status: &JobStatus,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        if status.is_paused {
            self.feed_held_at = conditions.now();
        }
        if status.state != JobState::GaveUp || status.is_run_requested {
            self.given_up_since = None;
            return;
        }
        let since = *self.given_up_since.get_or_insert_with(|| conditions.now());
        // A node looks at the jobs every 2 s.
        if self.all_well_at > since + seconds(5) && conditions.is_quiet_since(since) {
            findings.violate(Invariant::TrueStatus, ALL_IS_WELL, "the feed has given up");
        }
    }

    /// A command for the feed is about to be sent.
    pub(crate) const fn begin_command(&mut self, now: Duration) {
        self.feed_held_at = now;
        self.given_up_since = None;
    }
}

impl World {
    /// A pod's summary, which was asked for at this time, has said "All is well".
    pub(crate) fn all_is_well(&mut self, asked_at: Duration) {
        let Self { job_status, works, clusters, conditions, findings, .. } = self;
        job_status.all_well_at = job_status.all_well_at.max(asked_at);

        let Some(cluster) = clusters.current() else { return };
        let since = asked_at.saturating_sub(START_MAX);
        if !conditions.is_quiet_since(since) || clusters.without_data_at() >= since {
            return;
        }
        let feed_must_work = conditions.has(JOBS) && job_status.feed_held_at < since;
        // A primary pauses after its failures, and the summary reports those only for `node.failover()`.
        let fails_unseen = conditions.has(CLIENT) && conditions.has(MISBEHAVIOUR);
        let primary_must_work = conditions.has(PRIMARY) && !fails_unseen;
        for (must_work, name) in [(feed_must_work, Name::Feed), (primary_must_work, Name::Primary)]
        {
            // Work that misbehaves may end before its first write.
            let progressed_at = if conditions.has(MISBEHAVIOUR) {
                works.active_at(cluster, name)
            } else {
                works.wrote_at(cluster, name)
            };
            if must_work && progressed_at < since {
                let job = name.as_str();
                let detail = format_args!("{job} stands still");
                findings.violate(Invariant::TrueStatus, ALL_IS_WELL, detail);
            }
        }
    }
}

const ALL_IS_WELL: &str = "\"All is well\" means that the work progresses";

/// How soon work must start without a fault, even if it has to move to another pod first.
const START_MAX: Duration = seconds(10);
