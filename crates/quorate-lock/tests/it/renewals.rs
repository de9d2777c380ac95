//! How long a holder may rely on a lock that it has renewed.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, LockService as _};
use quorate_lock::{MemoryLocks, hold};
use tokio::time::{Instant, sleep};

use crate::clocks::in_simulated_time;

const TTL: Duration = Duration::from_secs(10);

#[test]
fn z1_a_renewed_guard_never_counts_on_more_than_its_ttl() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let sent = BootClock.now();
        let ticket = service.try_lock("x", "a", TTL).await.unwrap().unwrap();
        let (lock, keeping) = hold(service, ("x".to_owned(), ticket), sent, TTL);
        tokio::spawn(keeping);

        for second in 1..=30 {
            sleep(Duration::from_secs(1)).await;
            let left = lock.until() - Instant::now();
            assert!(Duration::ZERO < left && left < TTL, "{left:?} left after {second} s");
        }
    });
}

#[test]
fn locks_that_were_taken_one_after_the_other_are_renewed_together() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let mut locks = Vec::new();
        for name in (0..30).map(|number| number.to_string()) {
            sleep(Duration::from_millis(110)).await;
            let ticket = service.try_lock(&name, "a", TTL).await.unwrap().unwrap();
            let (lock, keeping) = hold(service.clone(), (name, ticket), BootClock.now(), TTL);
            tokio::spawn(keeping);
            locks.push(lock);
        }
        sleep(TTL * 2).await;
        let ends = || locks.iter().map(quorate_lock::Lock::until);
        assert!(ends().max().unwrap() - ends().min().unwrap() < Duration::from_millis(5));
    });
}
