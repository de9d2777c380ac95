//! What a failed attempt does to the lock and the status of its job.

use std::time::Duration;

use quorate_core::FencingToken;
use quorate_lock::{Job, JobError, JobState, Jobs, MemoryLocks};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::clocks::in_simulated_time;

const SECOND: Duration = Duration::from_secs(1);

type Attempts = mpsc::Sender<(&'static str, FencingToken)>;

/// Offers `job` with work that reports its process and token, and fails after `lasting`.
fn fail(
    job: Job<MemoryLocks>,
    process: &'static str,
    lasting: Duration,
    attempts: &Attempts,
) -> JoinHandle<()> {
    let attempts = attempts.clone();
    tokio::spawn(async move {
        let offer = job.try_run(async |lock| {
            attempts.send((process, lock.token())).await?;
            sleep(lasting).await;
            Err("disk full".into())
        });
        offer.await.expect("the store works");
    })
}

#[test]
fn z7_each_retry_has_a_new_token_and_the_pauses_double() {
    in_simulated_time(async {
        let (attempts, mut begun) = mpsc::channel(8);
        fail(Job::new(MemoryLocks::new(), "export"), "a", Duration::ZERO, &attempts);
        let (_, mut last_token) = begun.recv().await.unwrap();
        for pause in [1, 2, 4, 8] {
            let failed = Instant::now();
            let (_, token) = begun.recv().await.unwrap();
            assert_eq!(failed.elapsed().as_secs(), pause);
            assert!(token > last_token);
            last_token = token;
        }
    });
}

#[test]
fn a_node_that_has_not_failed_goes_before_those_that_have() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let (attempts, mut begun) = mpsc::channel(8);
        for process in ["a", "b", "c", "d", "e"] {
            fail(Job::new(locks.clone(), "export"), process, 5 * SECOND, &attempts);
            assert_eq!(begun.recv().await.unwrap().0, process);
            // The next process comes after the earlier ones have begun to wait again.
            sleep(3 * SECOND).await;
        }
    });
}

#[test]
fn a_job_is_still_offered_while_its_only_node_leaves_the_lock_to_others() {
    for (limit, state) in [(2, JobState::Retrying), (1, JobState::GaveUp)] {
        in_simulated_time(async move {
            let locks = MemoryLocks::new();
            let jobs = Jobs::new(locks.clone());
            let (attempts, mut begun) = mpsc::channel(8);
            let offer =
                fail(Job::new(locks, "export").attempts(limit), "a", Duration::ZERO, &attempts);
            begun.recv().await.unwrap();
            sleep(SECOND / 2).await;
            assert_eq!(jobs.get("export").await.unwrap().state, state);
            assert_eq!(jobs.forget("export").await, Err(JobError::Offered("export".to_owned())));

            offer.abort();
            sleep(10 * SECOND).await;
            assert_eq!(jobs.get("export").await.unwrap().state, JobState::NotOffered);
            assert_eq!(jobs.forget("export").await, Ok(()));
        });
    }
}

#[test]
fn during_a_shutdown_only_a_panic_is_a_failure_even_if_the_work_notices_it_first() {
    for panics in [false, true] {
        in_simulated_time(async move {
            let locks = MemoryLocks::new();
            let shutdown = Instant::now() + SECOND;
            let job = Job::new(locks.clone(), "export").until(tokio::time::sleep_until(shutdown));
            let offer = job.try_run(async |_| {
                tokio::time::sleep_until(shutdown).await;
                assert!(!panics, "a bug");
                Err("shutting down".into())
            });
            offer.await.unwrap();
            let job = Jobs::new(locks).get("export").await.unwrap();
            assert_eq!(job.failed_attempts, u32::from(panics));
        });
    }
}

#[cfg(feature = "cron")]
#[test]
#[ignore = "slow"]
fn a_cron_job_that_is_overdue_because_it_fails_casts_no_doubt_on_the_clock() {
    in_simulated_time(async {
        let (attempts, mut begun) = mpsc::channel(8);
        let job = Job::new(MemoryLocks::new(), "export").cron("* * * * * *", "UTC");
        tokio::spawn(job.try_run(move |run| {
            attempts.try_send(run.token().0).unwrap();
            async { Err("disk full".into()) }
        }));
        // A holder that doubted its clock would give up the lock once more, and so skip a token.
        for token in 1..=10 {
            assert_eq!(begun.recv().await, Some(token));
        }
    });
}

#[test]
fn work_that_always_uses_up_the_budget_of_its_task_is_listed_and_can_be_cancelled() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let (report, mut reports) = mpsc::channel(2);
        let mut report = Some(report);
        let job = Job::new(locks.clone(), "consume").every(3_600 * SECOND);
        tokio::spawn(job.try_run(move |_| {
            let report = report.take().expect("there is one attempt");
            async move {
                report.send("begun").await?;
                for _item in 0..100_000 {
                    tokio::task::consume_budget().await;
                }
                Ok(report.send("finished").await?)
            }
        }));
        assert_eq!(reports.recv().await, Some("begun"));
        let jobs = Jobs::new(locks);
        jobs.cancel("consume").await.unwrap();
        assert_eq!(reports.recv().await, None);
        assert_eq!(jobs.list().await.unwrap().len(), 1);
    });
}
