//! Judges the service's own work: its jobs and its primary. The health summary and the metrics both report the result, so
//! that the status, the log, the dashboard and the alerts agree.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{Instant, millis, reserved_names, since_1970};
use quorate_dist_state::{Answer, Found, Query, ReadLevel, Request};
use quorate_failover::FailoverStatus;
use quorate_lock::{JobError, JobState, JobStatus, Outcome, PastRun};

use crate::runtime::handles::{Cluster, Node};
use crate::runtime::inner::{FailingJob, JobProblem};

impl Cluster {
    /// For the metrics: the jobs that the health summary reports.
    #[doc(hidden)]
    #[must_use]
    pub fn failing_jobs(&self) -> Vec<FailingJob> {
        self.node.inner.symptoms.failing_jobs()
    }
}

/// `None` if failover is off or unused, or if the node is stopping.
pub(super) async fn failover_status(node: &Node) -> Option<FailoverStatus> {
    let status = node.failover().last_status().await.ok()?;
    (!node.inner.symptoms.is_primary_optional() || status.epoch.0 > 0).then_some(status)
}

/// Whether the work of the primary keeps failing, on whichever nodes.
#[must_use]
pub fn is_primary_failing(status: &FailoverStatus) -> bool {
    let now = millis(since_1970());
    status
        .last_failure
        .as_ref()
        .is_some_and(|it| it.in_a_row >= PRIMARY_FAILING_FROM && it.is_recent(now))
}

/// Looks at all jobs every few seconds, until the node begins to stop.
pub(crate) async fn watch_jobs(node: Node) {
    if !node.config().state.enabled {
        return;
    }
    let mut judge = JobJudge::default();
    let checks = async {
        let mut pause = CHECK_EVERY;
        loop {
            // If this node cannot read the jobs, the summary has a worse problem to report.
            if let Ok(jobs) = list_jobs(&node).await {
                let failing = judge.judge(&jobs, node.now(), millis(since_1970()));
                node.inner.symptoms.set_failing_jobs(failing);
                // Thousands of jobs must not keep the node busy.
                pause = PAUSE_PER_JOB * u32::try_from(jobs.len()).unwrap_or(u32::MAX);
            }
            tokio::time::sleep(pause.clamp(CHECK_EVERY, CHECK_EVERY_MAX)).await;
        }
    };
    tokio::select! {
        biased;
        () = node.stopping() => {}
        () = checks => {}
    }
}

async fn list_jobs(node: &Node) -> Result<Vec<JobStatus>, JobError> {
    // In an old state, every job looks overdue.
    let has_fallen_behind = node.inner.published.has_caught_up_once() && node.inner.is_lagging();
    let asks_leader = node.config().cluster.witness || has_fallen_behind;
    let level = if asks_leader { ReadLevel::Linearizable } else { ReadLevel::Local };
    // The statistics don't count this read, so a service without jobs sees only its own requests there.
    let index =
        Request::Read { query: Query::Get { key: reserved_names::JOB_INDEX.into() }, level };
    let index = node.inner.calls.send_request(index, CHECK_EVERY).await;
    if matches!(index, Answer::Found { found: Found::Item(None), .. }) {
        return Ok(Vec::new());
    }
    let state = node.state();
    let jobs = if asks_leader { state.jobs() } else { state.jobs_as_known_here() };
    jobs.list().await
}

#[derive(Default)]
struct JobJudge {
    /// Since when no process has offered each of these jobs.
    not_offered: BTreeMap<String, Instant>,
}

impl JobJudge {
    /// The jobs that need an operator, the worst one first.
    fn judge(&mut self, jobs: &[JobStatus], now: Instant, wall_ms: u64) -> Vec<FailingJob> {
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
                failing.push(FailingJob { name: job.name.clone(), problem, cause });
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
    if job.is_paused {
        return None;
    }
    let failures = job.failed_attempts;
    match job.run.as_ref().and_then(|run| run.error.as_ref()) {
        Some(error) if failures >= FAILING_FROM => {
            return Some((JobProblem::Failing, error.clone()));
        }
        // This lasts through the attempts of the next run, until one has succeeded.
        _ if job.has_given_up => {
            let error = job.history.iter().find_map(|past| past.error.clone());
            return Some((JobProblem::GaveUp, error.unwrap_or_default()));
        }
        _ => {}
    }
    if let Some(error) = slow_failures(job, wall_ms) {
        return Some((JobProblem::Failing, error));
    }
    let cause = why_overdue(job, not_offered_for, wall_ms)?;
    Some((JobProblem::Overdue, cause.to_owned()))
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
        // An older release doesn't keep the record current.
        _ if job.ignores_commands => None,
        JobState::Idle => (late > LATE_MAX).then_some(
            "its holder has not started the run, so its process may be stuck or its clock slow",
        ),
        _ => (late > RUNNING_LATE_MAX)
            .then_some("its next run has been waiting for the current one for over an hour"),
    }
}

/// The title and the next step for a job.
pub(super) fn job_advice(job: &FailingJob) -> (String, String) {
    let name = plain(&job.name);
    let cause = plain(&job.cause);
    // A name that can't be shown as it is can't be pasted either.
    let argument = if name == job.name { shell_word(&name) } else { "NAME".to_owned() };
    let (what, step) = match job.problem {
        JobProblem::GaveUp => (
            "has given up",
            format!(
                "Fix that, and start a new run, which repeats all steps: `quoratectl jobs run {argument}`"
            ),
        ),
        JobProblem::Failing => (
            "keeps failing",
            format!("Fix that, or stop the retries: `quoratectl jobs pause {argument}`"),
        ),
        JobProblem::Overdue if job.cause == NOT_OFFERED => (
            "is overdue",
            format!("Start its program, or remove the job: `quoratectl jobs forget {argument}`"),
        ),
        JobProblem::Overdue => ("is overdue", format!("See `quoratectl jobs show {argument}`")),
    };
    let title = format!("The job {name} {what}");
    let step = format!("{title}: {}. {step}", cause.trim_end_matches('.'));
    (title, step)
}

/// The next step if the work of a primary has failed lately.
pub(super) fn primary_advice(status: &FailoverStatus) -> Option<String> {
    let failure = status.last_failure.as_ref()?;
    if !failure.is_recent(millis(since_1970())) {
        return None;
    }
    let error = plain(&failure.error);
    Some(format!(
        "The work of the primary failed on {}: {}. Fix that; the work is retried after a pause.",
        failure.node,
        error.trim_end_matches('.')
    ))
}

/// A user's text as part of one line, in which backquotes mark commands.
fn plain(text: &str) -> String {
    let mut line = String::new();
    for character in text.chars().take(TEXT_MAX) {
        match character {
            '`' => line.push('\''),
            _ if character.is_control() => line.extend(character.escape_default()),
            _ => line.push(character),
        }
    }
    line
}

/// `text` as one argument of a shell command.
fn shell_word(text: &str) -> String {
    let is_safe = |it: char| it.is_ascii_alphanumeric() || "-_./:".contains(it);
    let end_of_options = if text.starts_with('-') { "-- " } else { "" };
    if !text.is_empty() && text.chars().all(is_safe) {
        return format!("{end_of_options}{text}");
    }
    format!("{end_of_options}'{}'", text.replace('\'', r"'\''"))
}

const NOT_OFFERED: &str = "no process offers it";

/// Fewer failures in a row are what retries are for. A crash of the holder is one, too.
const FAILING_FROM: u32 = 3;

/// The failures of a primary include no crashes, and each one interrupts the service.
const PRIMARY_FAILING_FROM: u32 = 2;

const FAILURES_WITHIN: Duration = Duration::from_secs(3_600);

/// Longer than a takeover or a restart takes, and than clocks may differ.
const LATE_MAX: Duration = Duration::from_secs(60);

const RUNNING_LATE_MAX: Duration = Duration::from_secs(3_600);

const CHECK_EVERY: Duration = Duration::from_secs(2);
const CHECK_EVERY_MAX: Duration = Duration::from_secs(30);
const PAUSE_PER_JOB: Duration = Duration::from_millis(10);

/// How many characters of a name or an error the summary shows.
const TEXT_MAX: usize = 300;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_and_an_error_stay_text() {
        let name = "it's $(x)".to_owned();
        let cause = "`rm -r`\n\u{1b}[2J".to_owned();
        let (title, step) = job_advice(&FailingJob { name, problem: JobProblem::GaveUp, cause });
        assert_eq!(title, "The job it's $(x) has given up");
        let rest = r"'rm -r'\n\u{1b}[2J. Fix that, and start a new run, which repeats all steps: `quoratectl jobs run 'it'\''s $(x)'`";
        assert_eq!(step, format!("{title}: {rest}"));
    }
}
