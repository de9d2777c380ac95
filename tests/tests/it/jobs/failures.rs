//! Failures of the store and of the work, and how they are reported.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI32, AtomicU32};
use std::time::Duration;

use quorate::{FencingToken, LockService, Unanswered};
use quorate_core::Asked;

use super::{EACH_SECOND, FAR_AWAY, Scene, Scenes, Store, hang, scenes, succeed};

/// A store that fails so many of its next calls.
struct Flaky {
    store: Store,
    error: Unanswered,
    failures: AtomicI32,
    /// Records above this size are refused.
    bytes_max: AtomicU32,
}

impl Flaky {
    fn install(scene: &mut Scene, error: Unanswered, failures: i32) -> Arc<Self> {
        let store = scene.store.clone();
        let flaky =
            Arc::new(Self { store, error, failures: failures.into(), bytes_max: u32::MAX.into() });
        scene.store = flaky.clone();
        flaky
    }

    /// An unknown outcome means that the call has taken effect.
    fn ask<'a, T: Send + 'a>(&'a self, call: Asked<'a, T>) -> Asked<'a, T> {
        Box::pin(async move {
            match (self.failures.fetch_sub(1, Relaxed) > 0, &self.error) {
                (false, _) => call.await,
                (true, Unanswered::Unknown(_)) => call.await.and_then(|_| Err(self.error.clone())),
                (true, error) => Err(error.clone()),
            }
        })
    }
}

impl LockService for Flaky {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> Asked<'a, Option<FencingToken>> {
        self.ask(self.store.try_lock(name, owner, ttl))
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, bool> {
        self.store.extend(name, ticket)
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, ()> {
        self.store.release(name, ticket)
    }

    fn holder<'a>(&'a self, name: &'a str) -> Asked<'a, Option<(String, FencingToken)>> {
        self.store.holder(name)
    }

    fn get<'a>(&'a self, key: &'a str) -> Asked<'a, Option<(Vec<u8>, u64)>> {
        self.store.get(key)
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> Asked<'a, bool> {
        if value.len() > self.bytes_max.load(Relaxed) as usize {
            return Box::pin(async { Err(refused()) });
        }
        self.ask(self.store.compare_and_swap(key, version, value))
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> Asked<'a, u64> {
        self.store.changed(prefix, seen, wait)
    }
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
            Flaky::install(&mut scene, refused(), 1);
            assert_eq!(scene.cron(EACH_SECOND).try_run(succeed).await, Err(refused()));
        },
        "refusals later" => {
            let flaky = Flaky::install(&mut scene, refused(), 0);
            let mut attempts = scene.offer(scene.cron(EACH_SECOND), succeed);
            attempts.next().await;
            flaky.failures.store(4, Relaxed);
            runs_on(&mut attempts).await;
        },
        "lost responses" => {
            let flaky = Flaky::install(&mut scene, Unanswered::Unknown("no response".to_owned()), 5);
            runs_on(&mut scene.offer(scene.cron(EACH_SECOND), succeed)).await;
            assert!(flaky.failures.load(Relaxed) < 0);
        },
        "a store that refuses the result of a step" => {
            Flaky::install(&mut scene, refused(), 0).bytes_max.store(10_000, Relaxed);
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
            assert!(job.failed_attempts == 1 && job.run.unwrap().error.unwrap().contains("died"));
        },
    }
}
