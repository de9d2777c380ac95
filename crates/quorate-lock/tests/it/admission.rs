//! A job that can never run is refused when it is offered, and harms no other.

use std::future::pending;
use std::time::Duration;

use quorate_core::internal::reserved_names::JOB_INDEX;
use quorate_core::{LockService as _, Unanswered};
use quorate_lock::{JobState, Jobs, MemoryLocks, Spread};
use tokio::time::{sleep, timeout};

use crate::faulty_store::{Call, Fault, FaultyStore};

const SECOND: Duration = Duration::from_secs(1);

async fn store_with_jobs(names: &[&str]) -> MemoryLocks {
    let store = MemoryLocks::new();
    assert!(
        store.compare_and_swap(JOB_INDEX, 0, serde_json::to_vec(names).unwrap()).await.unwrap()
    );
    store
}

#[tokio::test(start_paused = true)]
async fn a_full_list_refuses_only_the_names_that_do_not_fit() {
    let store = store_with_jobs(&["listed", &"x".repeat((1 << 20) - 30)]).await;
    let spread = Spread::new(store.clone(), "shards");
    let offer = |name| tokio::spawn(spread.job(name).try_run(|_| pending()));
    let [long, _listed, _short] = ["a name that is too long", "listed", "short"].map(offer);
    let refusal = timeout(SECOND, long).await.unwrap().unwrap().unwrap_err();
    assert!(refusal.to_string().contains("may take 1 MiB together"), "{refusal}");
    sleep(SECOND).await;
    for name in ["listed", "short"] {
        assert_eq!(Jobs::new(store.clone()).get(name).await.unwrap().state, JobState::Running);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_write_of_the_list_stops_no_job_that_is_listed() {
    let store =
        FaultyStore::new(
            store_with_jobs(&["listed", &"x".repeat(5_000)]).await,
            |call| match call {
                Call::CompareAndSwap { bytes: 5_000.. } => {
                    Some(Fault::Fails(Unanswered::Refused("too large".to_owned())))
                }
                // This gathers the offers into one batch.
                Call::Get { key: JOB_INDEX } => Some(Fault::LateRequest(SECOND / 10)),
                _ => None,
            },
        );
    let spread = Spread::new(store.clone(), "shards");
    let offer = |name| tokio::spawn(spread.job(name).try_run(|_| pending()));
    let [first, second, _listed] = ["first", "second", "listed"].map(offer);
    for new in [first, second] {
        assert_eq!(new.await.unwrap(), Err(Unanswered::Refused("too large".to_owned())));
    }
    sleep(SECOND).await;
    assert_eq!(Jobs::new(store).get("listed").await.unwrap().state, JobState::Running);
}

#[tokio::test(start_paused = true)]
async fn the_other_offers_are_listed_although_the_one_that_writes_for_them_is_cancelled() {
    let store = FaultyStore::new(MemoryLocks::new(), |call| {
        (call == Call::Get { key: JOB_INDEX }).then_some(Fault::LateRequest(SECOND))
    });
    let spread = Spread::new(store.clone(), "shards");
    let offer = |name| tokio::spawn(spread.job(name).try_run(|_| pending()));
    let [first, _second, _third] = ["a", "b", "c"].map(offer);
    sleep(SECOND / 2).await;
    first.abort();
    sleep(10 * SECOND).await;
    let listed = Jobs::new(store).list().await.unwrap();
    assert_eq!(Vec::from_iter(listed.iter().map(|job| &job.name)), ["b", "c"]);
}

#[tokio::test(start_paused = true)]
async fn a_spread_whose_name_is_too_long_is_refused() {
    let store = FaultyStore::new(MemoryLocks::new(), |call| {
        let refusal = Fault::Fails(Unanswered::Refused("the key is too long".to_owned()));
        matches!(call, Call::Get { key } if key.len() > 100).then_some(refusal)
    });
    let offer = Spread::new(store, "x".repeat(100)).job("import").try_run(|_| pending());
    let refusal = timeout(SECOND, offer).await.unwrap().unwrap_err().to_string();
    assert_eq!(refusal, "the store refuses the spread of the job \"import\": the key is too long");
}
