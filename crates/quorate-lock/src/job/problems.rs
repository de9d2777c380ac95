//! [`JobJudge`]: decides which jobs are failing or overdue.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::Instant;
use quorate_core::internal::{FailingJob, JobProblem, NOT_OFFERED, STUCK};

use super::record::{Outcome, PastRun};
use super::status::{FAILING_FROM, JobState, JobStatus};

/// Finds the jobs that need an operator, in successive listings.
#[derive(Debug, Default)]
pub struct JobJudge {
    /// Since when no process has offered each of these jobs.
    not_offered: BTreeMap<String, Instant>,
}

impl JobJudge {
    /// The jobs that need an operator, the worst one first.
    pub fn judge(&mut self, jobs: &[JobStatus], now: Instant, wall_ms: u64) -> Vec<FailingJob> {
        let before = std::mem::take(&mut self.not_offered);
        let mut failing = Vec::new();
        for job in jobs {
            let mut not_offered_for = Duration::ZERO;
            if job.state == JobState::NotOffered {
                let since = before.get(&job.name).copied().unwrap_or(now);
                self.not_offered.insert(job.name.clone(), since);
                not_offered_for = now.since(since);
            }
            if let Some((problem, cause)) = problem_of(job, not_offered_for, wall_ms) {
                let can_retry = job.given_up_run.is_some();
                failing.push(FailingJob { name: job.name.clone(), problem, cause, can_retry });
            }
        }
        failing.sort_by_key(|job| job.problem);
        failing
    }
}

fn problem_of(
    job: &JobStatus,
    not_offered_for: Duration,
    wall_ms: u64,
) -> Option<(JobProblem, String)> {
    if job.is_stuck {
        return Some((JobProblem::Overdue, STUCK.to_owned()));
    }
    if job.is_paused {
        return None;
    }
    let failures = job.failed_attempts;
    match job.run.as_ref().and_then(|run| run.error.as_ref()) {
        Some(error) if failures >= FAILING_FROM => {
            return Some((repeated(job.has_only_lost_nodes), error.clone()));
        }
        // This lasts through the attempts of the next run, until one has succeeded.
        _ if job.has_given_up => {
            let error = job.history.iter().find_map(|past| past.error.clone());
            return Some((JobProblem::GaveUp, error.unwrap_or_default()));
        }
        _ => {}
    }
    if let Some(error) = slow_failures(job, wall_ms) {
        let mut latest = job.history.iter().take(FAILING_FROM as usize);
        return Some((repeated(latest.all(|past| past.is_node_lost)), error));
    }
    let cause = why_overdue(job, not_offered_for, wall_ms)?;
    Some((JobProblem::Overdue, cause.to_owned()))
}

/// Lost nodes are reported too, because the job may be what crashes them.
const fn repeated(has_only_lost_nodes: bool) -> JobProblem {
    if has_only_lost_nodes { JobProblem::LosingNodes } else { JobProblem::Failing }
}

/// The last error of a continuous job whose attempts keep failing, but last long enough to be forgiven. It has recovered
/// once an attempt has lasted twice as long as those.
fn slow_failures(job: &JobStatus, wall_ms: u64) -> Option<String> {
    let latest = job.history.get(..FAILING_FROM as usize)?;
    let age = |past: &PastRun| Duration::from_millis(wall_ms.saturating_sub(past.ended_ms));
    if !latest.iter().all(|past| past.outcome == Outcome::Failed && age(past) < FAILURES_WITHIN) {
        return None;
    }
    let longest = latest.iter().map(|past| past.ended_ms.saturating_sub(past.began_ms)).max()?;
    let has_recovered = age(&latest[0]) > Duration::from_millis(longest.saturating_mul(2));
    if has_recovered { None } else { latest[0].error.clone() }
}

fn why_overdue(job: &JobStatus, not_offered_for: Duration, wall_ms: u64) -> Option<&'static str> {
    let late = Duration::from_millis(wall_ms.saturating_sub(job.upcoming_ms.unwrap_or(u64::MAX)));
    // Only a continuous job, and a periodic one before its first run, have no due time.
    let is_due_now = job.run.is_some() || job.is_run_requested || job.upcoming_ms.is_none();
    match job.state {
        JobState::NotOffered if is_due_now => (not_offered_for > LATE_MAX).then_some(NOT_OFFERED),
        JobState::NotOffered => (late > LATE_MAX).then_some(NOT_OFFERED),
        // The new holder has yet to update the record.
        _ if job.ignores_commands => None,
        JobState::Idle => (late > LATE_MAX).then_some(
            "its holder has not started the run, so its process may be stuck or its clock slow",
        ),
        _ => (late > RUNNING_LATE_MAX)
            .then_some("its next run has been waiting for the current one for over an hour"),
    }
}

const FAILURES_WITHIN: Duration = Duration::from_secs(3_600);

/// Longer than a takeover or a restart takes, and than clocks may differ.
const LATE_MAX: Duration = Duration::from_secs(60);

const RUNNING_LATE_MAX: Duration = Duration::from_secs(3_600);
