use std::collections::BTreeMap;
use std::future::ready;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate_core::{LockService as _, Unanswered};
use quorate_lock::{Job, MemoryLocks, Missed, Run, RunError};
use tokio::sync::mpsc;

use crate::clocks::in_simulated_time;
use crate::faulty_store::{Call, Fault, FaultyStore};

const SECOND: Duration = Duration::from_secs(1);

/// Each attempt fails after another step, in each way that a run can fail. The steps before are not repeated, and
/// the run counts once.
#[test]
fn z5_a_run_is_tried_again_without_its_finished_steps() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let done: Arc<Mutex<BTreeMap<String, Vec<u32>>>> = Arc::default();
        let (report, mut reported) = mpsc::channel(64);
        let start = |hangs_at: u32| {
            let done = done.clone();
            let report = report.clone();
            let job = Job::new(service.clone(), "pay").takeover(Duration::from_millis(300));
            // Each second: with a sixth field for seconds.
            let job = job.cron("* * * * * *", "Europe/Berlin").missed(Missed::Once);
            tokio::spawn(job.try_run(move |run| {
                let done = done.clone();
                let report = report.clone();
                async move {
                    let attempt = run.attempt();
                    let do_once = |name: &'static str| {
                        done.lock().unwrap().entry(run.key(name)).or_default().push(attempt);
                        ready(Ok::<_, std::io::Error>(name.to_owned()))
                    };
                    assert_eq!(run.step("export", || do_once("export")).await?, "export");
                    match attempt {
                        1 => return Err("the bank is closed".into()),
                        2 => panic!("a bug"),
                        _ => {}
                    }
                    assert_eq!(run.step("pay", || do_once("pay")).await?, "pay");
                    report.send((run.due(), attempt)).await?;
                    if attempt == hangs_at {
                        std::future::pending::<()>().await;
                    }
                    Ok(())
                }
            }))
        };
        let dies = start(3);
        let (due, attempt) = reported.recv().await.unwrap();
        assert_eq!(attempt, 3);
        dies.abort();
        // The node died after its last step, so another node only ends the run.
        let works = start(0);
        assert_eq!(reported.recv().await, Some((due, 4)));
        assert!(reported.recv().await.unwrap().0 > due, "the next due time follows");
        works.abort();
        for (step, attempts) in &*done.lock().unwrap() {
            let first = if step.ends_with("/export") { 1 } else { 3 };
            assert_eq!(attempts, &[first], "{step}");
        }
    });
}

#[test]
fn a_wrong_schedule_is_refused_before_the_lock_is_taken() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let job = Job::new(service.clone(), "pay").cron("at night", "UTC");
        let refused = job.try_run(|_| async { Ok(()) }).await.unwrap_err();
        assert!(
            matches!(&refused, Unanswered::Refused(why) if why.contains("at night")),
            "{refused}"
        );
        assert_eq!(service.holder("\0quorate/job/pay").await, Ok(None));
    });
}

/// The stored record contains a fraction that this release writes with other digits, and a field of a later release.
#[test]
fn a_record_that_this_release_would_write_in_another_way_is_continued() {
    in_simulated_time(async {
        const RECORD: &str = "\0quorate/job/pay/runs";
        let service = MemoryLocks::new();
        let stored = br#"{"done":0,"later":true,"run":{"due":1000,"attempt":1,"node":"","token":1,
            "steps":{"rate":122.416294033786585e-1}}}"#;
        assert!(service.compare_and_swap(RECORD, 0, stored.to_vec()).await.unwrap());
        let (report, mut reported) = mpsc::channel(64);
        let job = Job::new(service, "pay").cron("0 0 1 1 *", "UTC").try_run(move |run| {
            let report = report.clone();
            async move {
                let rate = run.step("rate", || async { Ok::<_, std::io::Error>(0.0) }).await?;
                Ok(report.send((run.attempt(), rate)).await?)
            }
        });
        let job = tokio::spawn(job);
        let ran = tokio::time::timeout(Duration::from_secs(60), reported.recv()).await;
        let (attempt, rate): (u32, f64) = ran.expect("the run goes on").unwrap();
        assert_eq!(attempt, 2);
        assert!((rate - 12.241_629_403_378_658).abs() < 1e-9, "{rate}");
        job.abort();
    });
}

/// Runs `work` once, in a run that an earlier attempt began with the recorded `steps`. Returns the attempt's error.
async fn error_of<W>(steps: &str, work: impl FnMut(Run<MemoryLocks>) -> W + Send) -> Option<String>
where
    W: Future<Output = Result<(), RunError>> + Send,
{
    const RECORD: &str = "\0quorate/job/pay/runs";
    let service = MemoryLocks::new();
    let run = format!(r#"{{"due":1000,"attempt":1,"node":"","token":1,"steps":{steps}}}"#);
    let stored = format!(r#"{{"done":0,"run":{run}}}"#);
    assert_eq!(service.compare_and_swap(RECORD, 0, stored.into()).await, Ok(true));
    let outcome = async {
        let mut seen = 0;
        loop {
            seen = service.changed(RECORD, seen, Duration::from_secs(1)).await.expect("an answer");
            let (record, _) = service.get(RECORD).await.expect("an answer").expect("a record");
            let record: serde_json::Value = serde_json::from_slice(&record).expect("it is JSON");
            let run = &record["run"];
            if run.is_null() || run["attempt"] == 2 && run["running"] == false {
                return run["error"].as_str().map(str::to_owned);
            }
        }
    };
    // The next due time is far ahead, so no other run follows.
    let job = Job::new(service.clone(), "pay").cron("0 0 0 1 1 * 2999", "UTC");
    tokio::select! {
        ended = job.try_run(work) => panic!("the job ended: {ended:?}"),
        error = outcome => error,
    }
}

async fn pay() -> Result<(), RunError> {
    tokio::task::yield_now().await;
    Ok(())
}

#[test]
fn reusing_the_name_of_a_step_fails_the_attempt() {
    in_simulated_time(async {
        let in_a_loop = |run: Run<_>| async move {
            for _person in 0..3 {
                run.step("pay", pay).await?;
            }
            Ok(())
        };
        let at_once_and_ignored = |run: Run<_>| async move {
            let clone = run.clone();
            let _ = tokio::join!(run.step("pay", pay), clone.step("pay", pay));
            Ok(())
        };
        for error in [
            error_of("{}", in_a_loop).await,
            error_of(r#"{"pay":null}"#, in_a_loop).await,
            error_of("{}", at_once_and_ignored).await,
        ] {
            assert!(error.as_ref().is_some_and(|it| it.contains("`pay/{id}`")), "{error:?}");
        }
    });
}

#[test]
fn a_step_that_failed_or_was_dropped_can_be_tried_again() {
    in_simulated_time(async {
        let retries = |run: Run<_>| async move {
            run.step("pay", || async { Err::<(), _>("the bank is closed") }).await.unwrap_err();
            let hangs = run.step("pay", std::future::pending::<Result<(), RunError>>);
            tokio::time::timeout(Duration::ZERO, hangs).await.unwrap_err();
            run.step("pay", pay).await
        };
        assert_eq!(error_of("{}", retries).await, None);
    });
}

/// The test is that this compiles: the job is awaited inside of another future, which must be `Send`.
#[test]
fn a_job_can_be_awaited_in_a_spawned_task() {
    in_simulated_time(async {
        let task = tokio::spawn(async {
            let job = Job::new(MemoryLocks::new(), "pay").cron("at night", "UTC");
            job.try_run(|run| async move {
                run.step("export", pay).await?;
                run.step("pay", || async { Ok::<_, std::io::Error>(run.key("pay")) }).await?;
                Ok(())
            })
            .await
        });
        assert!(matches!(task.await, Ok(Err(Unanswered::Refused(_)))));
    });
}

#[test]
fn a_step_that_is_not_polled_does_not_block_the_others() {
    in_simulated_time(async {
        let store = FaultyStore::new(MemoryLocks::new(), |call| {
            matches!(call, Call::CompareAndSwap { .. }).then_some(Fault::LateRequest(SECOND))
        });
        let (report, mut stored) = mpsc::unbounded_channel();
        tokio::spawn(Job::new(store, "copy").cron("*/2 * * * *", "UTC").try_run(move |run| {
            let report = report.clone();
            async move {
                let step =
                    async |name: String| run.step(&name, || ready(Ok::<_, RunError>(()))).await;
                let fetches = stream::iter(0..8).map(|item| step(format!("fetch/{item}")));
                let mut fetched = fetches.buffer_unordered(4).enumerate();
                while let Some((item, result)) = fetched.next().await {
                    result?;
                    step(format!("store/{item}")).await?;
                    report.send(item)?;
                }
                Ok(())
            }
        }));
        for item in 0..8 {
            assert_eq!(tokio::time::timeout(200 * SECOND, stored.recv()).await, Ok(Some(item)));
        }
    });
}

#[test]
fn a_recorded_result_keeps_the_order_of_its_fields() {
    /// Serde can read the numeric keys only if the tag comes first.
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    #[serde(tag = "type", content = "data")]
    enum Plan {
        Pay(BTreeMap<u32, u32>),
    }

    in_simulated_time(async {
        let (report, mut results) = mpsc::channel(2);
        let job = Job::new(MemoryLocks::new(), "pay").cron("* * * * * *", "UTC");
        tokio::spawn(job.try_run(move |run| {
            let report = report.clone();
            async move {
                let plan = Plan::Pay([(7, run.attempt())].into());
                let result = run.step("plan", || ready(Ok::<_, RunError>(plan))).await;
                report.send(result.ok()).await?;
                Err("the bank is closed".into())
            }
        }));
        for _attempt in 0..2 {
            assert_eq!(results.recv().await.unwrap(), Some(Plan::Pay([(7, 1)].into())));
        }
    });
}

#[test]
fn a_result_is_recorded_although_the_store_refuses_writes_for_a_moment() {
    in_simulated_time(async {
        let refusals = Arc::new(AtomicI32::new(0));
        let left = Arc::clone(&refusals);
        let store = FaultyStore::new(MemoryLocks::new(), move |call| match call {
            Call::CompareAndSwap { .. } if left.fetch_sub(1, Ordering::Relaxed) > 0 => {
                Some(Fault::Fails(Unanswered::Refused("forbidden".to_owned())))
            }
            _ => None,
        });
        let (report, mut results) = mpsc::channel(2);
        let job = Job::new(store, "pay").cron("* * * * * *", "UTC");
        tokio::spawn(job.try_run(move |run| {
            let report = report.clone();
            refusals.store(3, Ordering::Relaxed);
            async move {
                let result = run.step("plan", || ready(Ok::<_, RunError>(run.attempt()))).await;
                report.send(result.ok()).await?;
                Err("the bank is closed".into())
            }
        }));
        for _attempt in 0..2 {
            assert_eq!(results.recv().await.unwrap(), Some(1));
        }
    });
}
