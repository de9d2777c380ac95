//! Failures of the store and of the work, and how they are reported.

use std::sync::Arc;
use std::sync::atomic::AtomicI32;
use std::sync::atomic::Ordering::Relaxed;

use quorate::errors::Unanswered;

use super::{EACH_SECOND, FAR_AWAY, Scene, Scenes, hang, scenes, succeed};
use crate::faulty_store::{Call, Fault, FaultyStore};

/// Gives `fault` to so many of the next acquisitions and writes. Returns the number that are left.
fn fail_next(scene: &mut Scene, fault: Fault, failures: i32) -> Arc<AtomicI32> {
    let failures = Arc::new(AtomicI32::new(failures));
    let left = Arc::clone(&failures);
    scene.store = Arc::new(FaultyStore::new(scene.store.clone(), move |call| {
        let may_fail = matches!(call, Call::TryLock | Call::CompareAndSwap { .. });
        (may_fail && left.fetch_sub(1, Relaxed) > 0).then(|| fault.clone())
    }));
    failures
}

fn refused() -> Unanswered {
    Unanswered::Refused("wrong password".to_owned())
}

/// Waits for three more runs, none of which may be a retry.
async fn runs_on(attempts: &mut super::Attempts) {
    let runs = [attempts.next().await, attempts.next().await, attempts.next().await];
    assert!(
        runs.iter().all(|run| run.attempt() == 1) && runs.is_sorted_by(|a, b| a.due() < b.due()),
        "{runs:?}"
    );
}

pub(super) fn scenes() -> Scenes {
    scenes! { scene:
        "a refusal at the start" => {
            fail_next(&mut scene, Fault::Fails(refused()), 1);
            assert_eq!(scene.cron(EACH_SECOND).try_run(succeed).await, Err(refused()));
        },
        "refusals later" => {
            let failures = fail_next(&mut scene, Fault::Fails(refused()), 0);
            let mut attempts = scene.offer(scene.cron(EACH_SECOND), succeed);
            attempts.next().await;
            failures.store(4, Relaxed);
            runs_on(&mut attempts).await;
        },
        "lost responses" => {
            let lost = Fault::LosesResponse(Unanswered::Unknown("no response".to_owned()));
            let failures = fail_next(&mut scene, lost, 5);
            runs_on(&mut scene.offer(scene.cron(EACH_SECOND), succeed)).await;
            assert!(failures.load(Relaxed) < 0);
        },
        "a store that refuses the result of a step" => {
            scene.store = Arc::new(FaultyStore::new(scene.store.clone(), |call| {
                matches!(call, Call::CompareAndSwap { bytes: 10_001.. }).then(|| Fault::Fails(refused()))
            }));
            let work = async |run: quorate_lock::Run<_>| {
                let result = run.step("export", async || Ok::<_, String>("x".repeat(20_000))).await?;
                if result.len() == 20_000 { Ok(()) } else { Err("the result is lost".into()) }
            };
            scene.offer(scene.cron(FAR_AWAY), work);
            scene.run_now().await;
            assert_eq!(scene.until(|job| job.last.is_some()).await.history[0].attempts, 1);
        },
        "an error with causes" => {
            let error = || anyhow::anyhow!("no such table").context("cannot query").context("db error");
            scene.offers.spawn(scene.job().try_run(move |_| async move { Err(error().into()) }));
            let job = scene.until(|job| job.failed_attempts > 0).await;
            assert_eq!(job.run.unwrap().error.unwrap(), "db error: cannot query: no such table");
        },
        "a node that dies" => {
            drop(scene.offer(scene.cron(EACH_SECOND), hang).next().await);
            scene.offers.shutdown().await;
            assert_eq!(scene.offer(scene.cron(EACH_SECOND), hang).next().await.attempt(), 2);
            let job = scene.until(|_| true).await;
            assert!(job.failed_attempts == 1 && job.has_only_lost_nodes);
            assert_eq!(job.run.unwrap().error, None, "it runs well again");
        },
    }
}
