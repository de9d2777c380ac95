//! Continues the four jobs that release `4ef273a5` stored. Its data directory and its PostgreSQL tables
//! have the same jobs, so the tests of `quorate-postgres` share this file.

use quorate_dist_state::State;
use quorate_lock::Outcome::{GaveUp, Interrupted, Succeeded};

use crate::released_job_status::{HOUR, after_third_run, history, until_job};

/// The stored due times of each job's runs, the newest first.
pub(crate) struct DueTimes {
    pub(crate) invoice: u64,
    pub(crate) payroll: u64,
    pub(crate) report: [u64; 2],
    pub(crate) sweep: [u64; 2],
}

pub(crate) async fn check_jobs(state: &State, due: DueTimes) {
    let jobs = state.jobs().list().await.expect("the records can be read");
    let names: Vec<&str> = jobs.iter().map(|job| job.name.as_str()).collect();
    assert_eq!(names, ["invoice", "payroll", "report", "sweep"]);
    tokio::join!(
        a_new_run_follows_one_that_gave_up(state, due.invoice),
        an_extra_run_follows_the_interrupted_one(state, due.payroll),
        a_run_requested_during_a_pause_continues(state, due.report),
        the_backlog_of_an_earlier_schedule_is_kept(state, due.sweep),
    );
}

async fn a_new_run_follows_one_that_gave_up(state: &State, due: u64) {
    let job = state.jobs().get("invoice").await.expect("the job exists");
    assert_eq!(history(&job), [(due, GaveUp, 2)]);
    assert_eq!(job.history[0].error.as_deref(), Some("the printer is offline"));
    assert_eq!(job.history[0].node, "worker-1");
    assert_eq!(job.failed_attempts, 2);
    assert_eq!(job.next_ms, Some(32_472_162_000_000));

    assert!(state.jobs().retry("invoice").await.is_err(), "that release has discarded the steps");
    state.jobs().run_now("invoice").await.expect("the job exists");
    offer_cron_job(state, "invoice", None);
    let job = until_job(state, "invoice", |job| job.history.len() >= 2).await;
    assert_eq!(job.history[0].outcome, Succeeded, "{job:?}");
    assert_eq!(history(&job)[1..], [(due, GaveUp, 2)]);
}

async fn an_extra_run_follows_the_interrupted_one(state: &State, due: u64) {
    offer_cron_job(state, "payroll", Some(due));
    let job = after_third_run(state, "payroll").await;
    assert_eq!(job.history[0].outcome, Succeeded, "{job:?}");
    assert_eq!(history(&job)[1..], [(due, Succeeded, 2), (due, Interrupted, 1)], "{job:?}");
}

async fn a_run_requested_during_a_pause_continues(state: &State, [open, first]: [u64; 2]) {
    let job = state.jobs().get("report").await.expect("the job exists");
    assert!(job.is_paused && !job.is_run_requested, "{job:?}");
    assert_eq!(job.upcoming_ms, Some(open + 3_600_000), "the period is stored");

    tokio::spawn(state.job("report").takeover(HOUR).every(HOUR).try_run(|_| async { Ok(()) }));
    let job = after_third_run(state, "report").await;
    assert_eq!(
        history(&job),
        [(open, Succeeded, 2), (open, Interrupted, 1), (first, Succeeded, 1)]
    );
}

/// The new holder counts the backlog as missed. With `Missed::All`, the result would depend on today's date.
async fn the_backlog_of_an_earlier_schedule_is_kept(state: &State, [open, first]: [u64; 2]) {
    offer_cron_job(state, "sweep", None);
    let job = until_job(state, "sweep", |job| job.missed > 0).await;
    assert_eq!(job.missed, 3);
    assert_eq!(
        history(&job),
        [(open, Succeeded, 2), (open, Interrupted, 1), (first, Succeeded, 1)]
    );
}

/// Offers a job with its stored schedule. The run that was due at `exported` must find the stored result of the
/// step `export`, and every other run must execute that step.
fn offer_cron_job(state: &State, name: &'static str, exported: Option<u64>) {
    let job = state.job(name).takeover(HOUR).attempts(1).cron("0 0 6 1 1 * 2999", "Europe/Berlin");
    tokio::spawn(job.try_run(move |run| async move {
        let is_stored = exported.is_some_and(|due| run.key("pay") == format!("{name}/{due}/pay"));
        let file = run.step("export", || async { Ok::<u32, std::io::Error>(0) }).await?;
        assert_eq!(file, if is_stored { 42 } else { 0 });
        Ok(())
    }));
}
