//! Checks what release `6bb20eb6` was the first to store. Its data directory, its backup and its PostgreSQL tables have
//! the same contents, so the tests of `quorate-postgres` share this file.

use std::time::Duration;

use quorate_core::since_1970;
use quorate_dist_state::State;

use crate::released_job_status::{HOUR, until_job};

/// `deadline` is the Unix time in seconds at which the long TTLs end, ten years after they were written.
pub(crate) async fn check_ttls(state: &State, deadline: u64) {
    let value = async |key| state.get(key).await.expect("a read").map(|item| item.value);
    assert_eq!(value("ttl/minute").await, None, "it has expired since");
    assert_eq!(value("ttl/permanent").await, Some("for ever".into()));
    assert_eq!(state.ttl("ttl/permanent").await.expect("a read"), None);
    for (key, stored) in [("ttl/decade", "in the snapshot"), ("ttl/logged", "in the log")] {
        let expected = Duration::from_secs(deadline).checked_sub(since_1970());
        assert_eq!(value(key).await, expected.map(|_| stored.into()));
        let left = state.ttl(key).await.expect("a read").unwrap_or_default();
        assert!(left.abs_diff(expected.unwrap_or_default()) < HOUR / 20, "{key} has {left:?} left");
    }
}

/// The run that was given up has kept the result of its first step.
pub(crate) async fn check_retry(state: &State) {
    state.jobs().retry("invoice").await.expect("the run is kept");
    let job = state.job("invoice").attempts(1).cron("0 0 6 1 1 * 2999", "Europe/Berlin");
    tokio::spawn(job.try_run(|run| async move {
        let file: u32 = run.step("export", || async { Err("the step ran again") }).await?;
        assert_eq!(file, 42);
        Ok(())
    }));
    let has_succeeded = |job: &quorate_lock::JobStatus| {
        job.history.first().is_some_and(|run| run.outcome == quorate_lock::Outcome::Succeeded)
    };
    until_job(state, "invoice", has_succeeded).await;
}
