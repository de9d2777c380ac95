//! Commands and limits that depend on the holder's loop. The rules behind them have a model test of their own.

use std::future::pending;
use std::time::Duration;

use quorate_core::Unanswered;
use quorate_lock::{Job, JobState, Jobs, MemoryLocks, Outcome, RunError};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::clocks::in_simulated_time;
use crate::faulty_store::{Call, Fault, FaultyStore};

const SECOND: Duration = Duration::from_secs(1);
const YEARLY: &str = "0 0 1 7 *";

#[test]
fn a_command_is_obeyed_even_if_no_wait_reports_it() {
    let error = Unanswered::Unknown("too many waits".to_owned());
    for fault in [None, Some(Fault::FailsAfter(SECOND, error))] {
        in_simulated_time(async {
            let mut store = FaultyStore::new(MemoryLocks::new(), move |call| match call {
                Call::Changed => fault.clone(),
                _ => None,
            });
            store.waits_return = Some(7);
            tokio::spawn(
                Job::new(store.clone(), "import").every(3_600 * SECOND).try_run(|_| pending()),
            );
            sleep(5 * SECOND).await;
            let jobs = Jobs::new(store);
            jobs.cancel("import").await.unwrap();
            sleep(5 * SECOND).await;
            assert_eq!(jobs.get("import").await.unwrap().state, JobState::Idle);
        });
    }
}

#[test]
fn z6_a_rollout_does_not_spend_a_request_on_the_run_that_it_resumes() {
    in_simulated_time(async {
        let store = MemoryLocks::new();
        let jobs = Jobs::new(store.clone());
        let job = || Job::new(store.clone(), "report").cron(YEARLY, "UTC").finish_within(SECOND);
        let (stop, stopped) = oneshot::channel::<()>();
        let old = tokio::spawn(job().until(stopped).try_run(|_| pending()));
        for _ in 0..2 {
            sleep(SECOND).await;
            jobs.run_now("report").await.unwrap();
        }
        drop(stop);
        old.await.unwrap().unwrap();

        tokio::spawn(job().try_run(|_| async { Ok(()) }));
        sleep(5 * SECOND).await;
        let history = jobs.get("report").await.unwrap().history;
        let runs: Vec<_> = history.iter().map(|past| (past.outcome, past.attempts)).collect();
        assert_eq!(
            runs,
            [(Outcome::Succeeded, 1), (Outcome::Succeeded, 2), (Outcome::Interrupted, 1)]
        );
    });
}

#[test]
fn a_step_that_could_not_be_recorded_does_not_run() {
    in_simulated_time(async {
        let store = MemoryLocks::new();
        let (report, mut reported) = mpsc::channel(1);
        let job = Job::new(store.clone(), "pay").cron("* * * * * *", "UTC");
        tokio::spawn(job.try_run(move |run| {
            let report = report.clone();
            async move {
                let mut ran = 0;
                for number in 0.. {
                    // JSON has no NaN, so only the name of each step is recorded.
                    let name = format!("{number:010000}");
                    let step = run.step(&name, || async {
                        ran += 1;
                        Ok::<_, RunError>(f64::NAN)
                    });
                    if let Err(error) = step.await {
                        report.send((number, ran, error.to_string())).await?;
                        break;
                    }
                    assert!(number < 200, "the record has outgrown every store");
                }
                Ok(())
            }
        }));
        let (failed, ran, error) = timeout(5 * SECOND, reported.recv()).await.unwrap().unwrap();
        assert_eq!((failed, ran), (13, 13), "13 such names fit into 128 KiB");
        assert!(error.contains("too many steps"), "{error}");
    });
}

#[test]
fn concurrent_steps_do_not_outgrow_the_record_and_are_not_repeated() {
    in_simulated_time(async {
        let (report, mut reported) = mpsc::unbounded_channel();
        let job = Job::new(MemoryLocks::new(), "pay").cron("* * * * * *", "UTC");
        tokio::spawn(job.try_run(move |run| {
            let report = report.clone();
            async move {
                let mut steps = tokio::task::JoinSet::new();
                for number in 0..20 {
                    let run = run.clone();
                    steps.spawn(async move {
                        let work = || async {
                            assert_eq!(run.attempt(), 1);
                            sleep(SECOND).await;
                            Ok::<_, RunError>(f64::NAN)
                        };
                        run.step(&format!("{number:010000}"), work).await
                    });
                }
                report.send(steps.join_all().await.iter().flatten().count())?;
                Err("try again".into())
            }
        }));
        for finished in [13, 0] {
            assert_eq!(timeout(30 * SECOND, reported.recv()).await, Ok(Some(finished)));
        }
    });
}

#[test]
fn a_periodic_job_that_was_forgotten_begins_at_once() {
    in_simulated_time(async {
        let store = MemoryLocks::new();
        for _ in 0..2 {
            let (report, mut runs) = mpsc::unbounded_channel();
            let job = Job::new(store.clone(), "report").every(3_600 * SECOND);
            let offer = tokio::spawn(job.try_run(move |_| {
                report.send(()).unwrap();
                async { Ok(()) }
            }));
            assert_eq!(timeout(60 * SECOND, runs.recv()).await, Ok(Some(())));
            sleep(SECOND).await;
            offer.abort();
            sleep(60 * SECOND).await;
            Jobs::new(store.clone()).forget("report").await.unwrap();
        }
    });
}
