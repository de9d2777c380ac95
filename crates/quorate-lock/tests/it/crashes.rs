//! A holder that dies between any two of its writes, and work that is woken after its lease.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::Poll;
use std::time::Duration;

use quorate_core::{Asked, BootClock, Clock as _, FencingToken, LockService};
use quorate_lock::{Job, Jobs, Lock, MemoryLocks, Outcome};
use tokio::time::sleep;

use crate::clocks::in_simulated_time;

const SECOND: Duration = Duration::from_secs(1);

/// The store of a process that hangs after this many further writes.
#[derive(Clone)]
struct Mortal(MemoryLocks, Arc<AtomicU32>);

impl LockService for Mortal {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> Asked<'a, Option<FencingToken>> {
        self.0.try_lock(name, owner, ttl)
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, bool> {
        self.0.extend(name, ticket)
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, ()> {
        self.0.release(name, ticket)
    }

    fn holder<'a>(&'a self, name: &'a str) -> Asked<'a, Option<(String, FencingToken)>> {
        self.0.holder(name)
    }

    fn get<'a>(&'a self, key: &'a str) -> Asked<'a, Option<(Vec<u8>, u64)>> {
        self.0.get(key)
    }

    fn compare_and_swap<'a>(&'a self, key: &'a str, at: u64, value: Vec<u8>) -> Asked<'a, bool> {
        let left = self.1.load(Ordering::Relaxed);
        if left == 0 {
            return Box::pin(pending());
        }
        self.1.store(left - 1, Ordering::Relaxed);
        self.0.compare_and_swap(key, at, value)
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> Asked<'a, u64> {
        self.0.changed(prefix, seen, wait)
    }
}

#[test]
fn a_periodic_run_that_was_given_up_stays_so_wherever_its_holder_dies() {
    // After three writes, the job is listed and its first attempt has begun.
    for writes in 3..7 {
        in_simulated_time(async {
            let store = MemoryLocks::new();
            let mortal = Mortal(store.clone(), Arc::new(writes.into()));
            let first = Job::new(mortal, "sweep").every(3_600 * SECOND).attempts(1);
            let first = tokio::spawn(first.try_run(|_| async {
                sleep(SECOND).await;
                Err("the disk is full".into())
            }));
            sleep(5 * SECOND).await;
            first.abort();

            let second = Job::new(store.clone(), "sweep").every(3_600 * SECOND).attempts(1);
            tokio::spawn(second.try_run(|_| async { Ok(()) }));
            sleep(30 * SECOND).await;
            let job = Jobs::new(store).get("sweep").await.expect("the job is listed");
            let outcomes: Vec<Outcome> = job.history.iter().map(|run| run.outcome).collect();
            assert_eq!(outcomes, [Outcome::GaveUp], "after {writes} writes");
        });
    }
}

/// The runtime's clock stands still, as it does in a suspend, so no timer fires.
#[tokio::test(start_paused = true)]
async fn work_that_is_woken_after_its_lease_is_not_polled() {
    let until = BootClock.now() + Duration::from_millis(20);
    let (lock, _keeper) = Lock::new(MemoryLocks::new(), "cart".to_owned(), FencingToken(1), until);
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
