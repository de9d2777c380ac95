//! The jobs of a process share a bounded number of waits for changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use quorate_lock::{JobState, Jobs, MemoryLocks, Spread};
use tokio::time::sleep;

use crate::faulty_store::{Call, FaultyStore};

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn a_thousand_jobs_need_few_waits_and_still_obey_commands() {
    let locks = MemoryLocks::new();
    let waits = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&waits);
    let store = FaultyStore::new(locks.clone(), move |call| {
        counted.fetch_add(usize::from(call == Call::Changed), SeqCst);
        None
    });
    let spread = Spread::new(store, "shards");
    for number in 0..1_000 {
        tokio::spawn(spread.job(format!("shärd/{number}")).try_run(async |lock| {
            lock.ends().await;
            Ok(())
        }));
    }
    sleep(20 * SECOND).await;

    // In this store, any change ends all waits.
    waits.store(0, SeqCst);
    quorate_core::LockService::compare_and_swap(&locks, "any", 0, Vec::new()).await.unwrap();
    sleep(SECOND).await;
    assert!((100..=385).contains(&waits.load(SeqCst)), "{waits:?}");

    let jobs = Jobs::new(locks);
    for name in ["shärd/0", "shärd/999"] {
        jobs.pause(name).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(jobs.get(name).await.unwrap().state, JobState::Paused);
    }
}
