//! A holder that dies between any two of its writes, and work that is woken after its lease.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::task::Poll;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, FencingToken};
use quorate_lock::{Job, Jobs, Lock, MemoryLocks, Outcome};
use tokio::time::sleep;

use crate::clocks::in_simulated_time;
use crate::faulty_store::{Call, Fault, FaultyStore};

const SECOND: Duration = Duration::from_secs(1);

/// The history of a periodic job whose first holder fails a run after 3 s, and dies after `writes` writes.
async fn history_after_a_crash(writes: u32, is_cancelled: bool) -> Vec<Outcome> {
    let store = MemoryLocks::new();
    let jobs = Jobs::new(store.clone());
    let written = AtomicU32::new(0);
    let dying = FaultyStore::new(store.clone(), move |call| match call {
        Call::CompareAndSwap { .. } if written.fetch_add(1, Relaxed) >= writes => {
            Some(Fault::Hangs)
        }
        _ => None,
    });
    let first = Job::new(dying, "sweep").every(3_600 * SECOND).attempts(1);
    let first = tokio::spawn(first.try_run(|_| async {
        sleep(3 * SECOND).await;
        Err("the disk is full".into())
    }));
    sleep(SECOND).await;
    if is_cancelled {
        jobs.cancel("sweep").await.expect("the job is running");
    }
    sleep(5 * SECOND).await;
    first.abort();

    let second = Job::new(store, "sweep").every(3_600 * SECOND).attempts(1);
    tokio::spawn(second.try_run(|_| async { Ok(()) }));
    sleep(30 * SECOND).await;
    let job = jobs.get("sweep").await.expect("the job is listed");
    job.history.iter().map(|run| run.outcome).collect()
}

#[test]
#[ignore = "slow"]
fn a_periodic_run_that_was_given_up_or_cancelled_stays_so_wherever_its_holder_dies() {
    // After three writes, the job is listed and its first attempt has begun.
    for writes in 3..8 {
        for (is_cancelled, outcome) in [(false, Outcome::GaveUp), (true, Outcome::Cancelled)] {
            in_simulated_time(async {
                let history = history_after_a_crash(writes, is_cancelled).await;
                assert_eq!(history, [outcome], "after {writes} writes");
            });
        }
    }
}

/// The runtime's clock stands still, as it does in a suspend, so no timer fires.
#[tokio::test(start_paused = true)]
async fn work_that_is_woken_after_its_lease_is_not_polled() {
    // On this thread, the store would make the boot clock follow the runtime's.
    let store = std::thread::spawn(MemoryLocks::new).join().unwrap();
    let until = BootClock.now() + Duration::from_millis(20);
    let (lock, _keeper) = Lock::new(store, "cart".to_owned(), FencingToken(1), until);
    let mut work = pin!(lock.run(|_| pending::<()>()));
    let result = poll_fn(|cx| {
        let first = work.as_mut().poll(cx);
        while BootClock.now() < until {
            std::hint::spin_loop();
        }
        Poll::Ready(if first.is_ready() { first } else { work.as_mut().poll(cx) })
    });
    assert_eq!(result.await, Poll::Ready(None));
}
