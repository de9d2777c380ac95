//! Steps whose results cannot be kept or read, and those of an attempt or a run that has ended.

use std::collections::BTreeMap;

use quorate_lock::{JobError, Outcome, Run, RunError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{FAR_AWAY, Scene, Scenes, Store, hang, scenes};

/// The first attempt gets the result of its step and then fails. The step must not run again.
async fn export<T: Serialize + DeserializeOwned>(
    run: Run<Store>,
    value: T,
) -> Result<(), RunError> {
    let work = async || if run.attempt() == 1 { Ok(value) } else { Err("the step ran twice") };
    run.step("export", work).await?;
    Err("the bank is closed".into())
}

async fn second_attempt_names_the_step<W>(
    mut scene: Scene,
    work: impl Fn(Run<Store>) -> W + Send + 'static,
) where
    W: Future<Output = Result<(), RunError>> + Send + 'static,
{
    let mut attempts = scene.offer(scene.cron(FAR_AWAY).attempts(2), work);
    scene.run_now().await;
    let _ = (attempts.next().await, attempts.next().await);
    let job = scene.until(|job| !job.history.is_empty()).await;
    let error = job.history[0].error.as_deref().unwrap();
    assert!(
        job.history[0].outcome == Outcome::GaveUp
            && error.contains("the step `export` has finished"),
        "{error}"
    );
}

pub(super) fn scenes() -> Scenes {
    scenes! { scene:
        "an infinite result" => second_attempt_names_the_step(scene, |run| export(run, vec![f64::INFINITY])).await,
        "a large result" => second_attempt_names_the_step(scene, |run| export(run, "x".repeat(800 << 10))).await,
        "a result that is no JSON" => {
            second_attempt_names_the_step(scene, |run| export(run, BTreeMap::from([((1, 2), 3)]))).await;
        },
        "a result of another type" => {
            let work = async |run: Run<Store>| match run.attempt() {
                1 => export(run, "text".to_owned()).await,
                _ => export(run, 7).await,
            };
            second_attempt_names_the_step(scene, work).await;
        },
        "a run that is retried after it was given up" => {
            let work = async |run: Run<Store>| {
                let paid_in = run.step("pay", async || Ok::<_, RunError>(run.attempt())).await?;
                if (paid_in, run.attempt()) == (1, 4) { Ok(()) } else { Err("mail is down".into()) }
            };
            let mut attempts = scene.offer(scene.cron(FAR_AWAY).attempts(2), work);
            scene.run_now().await;
            let key = attempts.next().await.key("pay");
            scene.until(|job| job.given_up_run.is_some()).await;
            scene.jobs().retry(scene.name).await.unwrap();
            for _ in 2..=4 {
                assert_eq!(attempts.next().await.key("pay"), key);
            }
            assert_eq!(scene.until(|job| job.last.is_some()).await.failed_attempts, 0);
            assert_eq!(scene.jobs().retry(scene.name).await, Err(JobError::NothingToRetry(scene.name.to_owned())));
        },
        "a step after its attempt" => {
            let mut attempts = scene.offer(scene.cron(FAR_AWAY), hang);
            scene.run_now().await;
            let run = attempts.next().await;
            assert_eq!(scene.jobs().retry(scene.name).await, Err(JobError::StillOpen(scene.name.to_owned())));
            scene.jobs().cancel(scene.name).await.unwrap();
            run.lost().await;
            let late = run.step("pay", async || Err::<(), _>("it was paid")).await;
            assert!(late.unwrap_err().to_string().contains("has ended"));
        },
    }
}
