//! [`JobStatusChecks`]: compares the status of the jobs, and the health summary, with what the work really does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate::jobs::{JobState, JobStatus, Outcome};
use quorate::status::ClusterId;

use super::conditions::Conditions;
use super::findings::{Findings, Invariant};
use super::seconds;
use super::work::{Attempt, Name, Works};

/// The error with which work returns when its lock tells it to end.
pub(crate) const TOLD_TO_END: &str = "told to end";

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
    /// The due times of the runs that the history lists as succeeded.
    succeeded: BTreeMap<Name, BTreeSet<u64>>,
    /// The runs that have an attempt whose node is said to have died.
    died: BTreeSet<(Name, u64)>,
    /// When the status of each job was last read.
    read_at: BTreeMap<Name, Duration>,
    /// Since when each job has been `Running` without an attempt, and its newest attempt.
    phantoms: BTreeMap<Name, (Duration, Option<Attempt>)>,
    /// The data that the report still owed when it was last seen with nothing to do.
    idle_in_debt: Option<u64>,
    /// Since when the feed has given up, without a command for it.
    given_up_since: Option<Duration>,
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
        if let Some(attempt) = before.alive.filter(|_| status.state != JobState::Running) {
            works.deny(attempt);
        }
        self.check_running(before, status, works, conditions, findings);
        self.check_successes(before.name, status, works, findings);
        self.check_failures(before, status, conditions, findings);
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
        let succeeded = self.succeeded.entry(name).or_default();
        let past = status.history.iter().filter(|run| run.outcome == Outcome::Succeeded);
        succeeded.extend(past.map(|run| run.due_ms));
        if succeeded.len() > works.finished(name) {
            findings.violate(Invariant::TrueStatus, "`Succeeded` means finished", name.as_str());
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
            let is_new_death = error.contains("died") && self.died.insert((before.name, due));
            let is_unexplained = is_new_death && conditions.must_serve_since(since);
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
        let debt = before
            .owed
            .filter(|_| is_idle && works.owed(before.cluster, before.name) == before.owed);
        if debt.is_some() && debt == self.idle_in_debt {
            findings.violate(
                Invariant::CommandsObeyed,
                "a requested run happens",
                "the report is idle",
            );
        }
        self.idle_in_debt = debt;
    }

    fn check_summary(
        &mut self,
        status: &JobStatus,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        if status.state != JobState::GaveUp || status.is_run_requested {
            self.given_up_since = None;
            return;
        }
        let since = *self.given_up_since.get_or_insert_with(|| conditions.now());
        // A node looks at the jobs every 2 s.
        if self.all_well_at > since + seconds(5) && conditions.is_quiet_since(since) {
            let claim = "\"All is well\" means that the work progresses";
            findings.violate(Invariant::TrueStatus, claim, "the feed has given up");
        }
    }

    /// A command for the feed is about to be sent.
    pub(crate) const fn begin_command(&mut self) {
        self.given_up_since = None;
    }

    pub(crate) fn all_is_well(&mut self, asked_at: Duration) {
        self.all_well_at = self.all_well_at.max(asked_at);
    }
}
