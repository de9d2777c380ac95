//! Judges the service's own work: its jobs and its primary. The health summary and the metrics both report the result, so
//! that the status, the log, the dashboard and the alerts agree.

use std::time::Duration;

use quorate_core::internal::{FailingJob, reserved_names};
use quorate_core::{BootClock, Clock as _, millis, since_1970};
use quorate_dist_state::Error;
use quorate_failover::FailoverStatus;
use quorate_kv::{Answer, Found, Query, ReadLevel, Request};
use quorate_lock::JobStatus;
use quorate_lock::internal::jobs_in_copy;
use quorate_status::internal::Failover;

use crate::runtime::handles::{Cluster, Node};
use crate::runtime::link::{Embedded, StateCopy};

/// The jobs that the health summary reports.
#[must_use]
pub fn failing_jobs(cluster: &Cluster) -> Vec<FailingJob> {
    cluster.node.inner.symptoms.failing_jobs()
}

/// Whether the work of the primary keeps failing, on whichever nodes.
#[must_use]
pub fn is_primary_failing(status: &FailoverStatus) -> bool {
    Failover::new(status, since_1970()).keeps_failing
}

/// Looks at all jobs every few seconds, until the node begins to stop.
pub(crate) async fn watch_jobs(node: Node) {
    if !node.config().state.enabled {
        return;
    }
    let checks = async {
        let mut pause = CHECK_EVERY;
        loop {
            // If this node cannot read the jobs, the summary has a worse problem to report.
            if let Some(count) = check_jobs(&node).await {
                // Thousands of jobs must not keep the node busy.
                let per_job = if has_current_state(&node) { LOCAL_PAUSE } else { REMOTE_PAUSE };
                pause = per_job * u32::try_from(count).unwrap_or(u32::MAX);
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

/// Judges all jobs, and returns their number.
async fn check_jobs(node: &Node) -> Option<usize> {
    let is_local = has_current_state(node);
    let level = if is_local { ReadLevel::Local } else { ReadLevel::Linearizable };
    // The statistics don't count this read, so a service without jobs sees only its own requests there.
    let index =
        Request::Read { query: Query::Get { key: reserved_names::JOB_INDEX.into() }, level };
    let jobs = match node.inner.calls.send_request(index, CHECK_EVERY).await {
        Answer::Found { found: Found::Item(None), .. } => Vec::new(),
        _ if is_local => return Some(jobs_here(node, level, CHECK_EVERY).await.ok()?.len()),
        _ => node.state().jobs().list().await.ok()?,
    };
    judge(node, &jobs);
    Some(jobs.len())
}

/// Lists all jobs from one [copy](copy_of_state) of this node's state, and brings the health summary up to date with them.
///
/// # Errors
///
/// As [`copy_of_state`].
pub async fn jobs_here(
    node: &Node,
    level: ReadLevel,
    wait: Duration,
) -> Result<Vec<JobStatus>, Error> {
    let StateCopy { store, .. } = copy_of_state(node, level, wait).await?;
    let get = |key: &str| store.get(key.as_bytes()).map(|item| item.value);
    let holder = |lock: &str| {
        let (token, place) = store.lock_holder(&lock.to_owned().into())?;
        Some((String::from_utf8_lossy(&place.owner).into_owned(), token))
    };
    let mut jobs = Vec::new();
    for job in jobs_in_copy(get, holder) {
        jobs.push(job);
        tokio::task::coop::consume_budget().await;
    }
    if has_current_state(node) {
        judge(node, &jobs);
    }
    Ok(jobs)
}

/// A copy of this node's state that is as recent as a read at `level`. It takes O(1), and isn't counted as a read.
///
/// # Errors
///
/// As a read. A witness has no state to copy.
pub async fn copy_of_state(
    node: &Node,
    level: ReadLevel,
    wait: Duration,
) -> Result<StateCopy, Error> {
    Embedded::new(&node.inner).copy_of_state(level, wait).await
}

/// A witness has no state, and in an old one every job looks overdue.
#[must_use]
pub fn has_current_state(node: &Node) -> bool {
    let has_fallen_behind = node.inner.published.has_caught_up_once() && node.inner.is_lagging();
    !node.config().cluster.witness && !has_fallen_behind
}

fn judge(node: &Node, jobs: &[JobStatus]) {
    node.inner.symptoms.judge_jobs(jobs, BootClock.now(), millis(since_1970()));
}

const CHECK_EVERY: Duration = Duration::from_secs(2);
const CHECK_EVERY_MAX: Duration = Duration::from_secs(30);

/// The pause between two checks for each job, if this node's own state has the jobs, and if the leader must be asked.
const LOCAL_PAUSE: Duration = Duration::from_millis(2);
const REMOTE_PAUSE: Duration = Duration::from_millis(10);
