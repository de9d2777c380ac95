//! Judges the service's own work: its jobs and its primary. The health summary and the metrics both report the result, so
//! that the status, the log, the dashboard and the alerts agree.

use std::time::Duration;

use quorate_core::internal::{FailingJob, reserved_names};
use quorate_core::{BootClock, Clock as _, millis, since_1970};
use quorate_dist_state::internal::jobs_as_known_here;
use quorate_failover::FailoverStatus;
use quorate_kv::{Answer, Found, Query, ReadLevel, Request};
use quorate_lock::internal::JobJudge;
use quorate_lock::{JobError, JobStatus};
use quorate_status::internal::Failover;

use crate::runtime::handles::{Cluster, Node};

/// For the metrics: the jobs that the health summary reports.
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
    let mut judge = JobJudge::default();
    let checks = async {
        let mut pause = CHECK_EVERY;
        loop {
            // If this node cannot read the jobs, the summary has a worse problem to report.
            if let Ok(jobs) = list_jobs(&node).await {
                let failing = judge.judge(&jobs, BootClock.now(), millis(since_1970()));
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
    let jobs = if asks_leader { state.jobs() } else { jobs_as_known_here(&state) };
    jobs.list().await
}

const CHECK_EVERY: Duration = Duration::from_secs(2);
const CHECK_EVERY_MAX: Duration = Duration::from_secs(30);
const PAUSE_PER_JOB: Duration = Duration::from_millis(10);
