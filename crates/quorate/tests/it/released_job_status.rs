//! Reads the status of jobs that a release stored. The tests of `quorate-postgres` share this file.

use std::time::Duration;

use quorate_dist_state::State;
use quorate_lock::{JobStatus, Outcome};

/// A TTL that no test outlasts.
pub(crate) const HOUR: Duration = Duration::from_secs(3_600);

/// A generous limit, which is reached only if a test fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The due time, the outcome and the number of attempts of each past run, the newest first.
pub(crate) fn history(job: &JobStatus) -> Vec<(u64, Outcome, u32)> {
    job.history.iter().map(|run| (run.due_ms, run.outcome, run.attempts)).collect()
}

/// Waits until the history of the job `name` has a third entry.
pub(crate) async fn after_third_run(state: &State, name: &str) -> JobStatus {
    until_job(state, name, |job| job.history.len() >= 3).await
}

/// Waits until the status of the job `name` meets `condition`.
pub(crate) async fn until_job(
    state: &State,
    name: &str,
    condition: impl Fn(&JobStatus) -> bool,
) -> JobStatus {
    let deadline = tokio::time::Instant::now() + PATIENCE;
    loop {
        let job = state.jobs().get(name).await.expect("the job exists");
        if condition(&job) {
            return job;
        }
        assert!(tokio::time::Instant::now() < deadline, "the job is stuck: {job:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
