//! Failover over a lock service that fails some calls and serves the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use quorate_core::{LockService, NodeId, Unanswered};
use quorate_failover::internal::record_key;
use quorate_failover::{Failover, FailoverOptions, FailoverRole};
use quorate_lock::MemoryLocks;
use tokio::time::{sleep, timeout};

use crate::clocks::in_simulated_time;
use crate::faulty_store::{Call, Fault, FaultyStore};

fn throttled() -> Fault {
    Fault::Fails(Unanswered::Unknown("throttled".to_owned()))
}

#[test]
fn a_secondary_takes_over_although_every_wait_fails_or_hangs() {
    const PATIENCE: Duration = Duration::from_secs(5);
    let refused = Fault::Fails(Unanswered::Refused("forbidden".to_owned()));
    for fault in [throttled(), refused, Fault::Hangs] {
        in_simulated_time(async {
            let locks = MemoryLocks::new();
            let id = |name: &str| NodeId::new(name).unwrap();
            let options = |role| FailoverOptions { role, ..FailoverOptions::default() };
            let a =
                Failover::start(locks.clone(), id("a"), options(FailoverRole::Primary)).unwrap();
            let primary = a.primary().await.unwrap();
            let waits = Arc::new(AtomicU32::new(0));
            let counted = Arc::clone(&waits);
            let store = FaultyStore::new(locks, move |call| {
                counted.fetch_add(u32::from(call == Call::Changed), Relaxed);
                (call == Call::Changed).then(|| fault.clone())
            });
            let b = Failover::start(store, id("b"), options(FailoverRole::Secondary)).unwrap();
            assert!(timeout(PATIENCE, b.primary()).await.is_err());

            drop(primary);
            a.stop().await;
            let _primary = timeout(PATIENCE, b.primary()).await.unwrap().unwrap();
            assert!(waits.load(Relaxed) < 30, "failed waits are paced");
        });
    }
}

#[test]
fn a_stopping_primary_repeats_a_failed_release() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let id = |name: &str| NodeId::new(name).unwrap();
        let options = |role| FailoverOptions { role, ..FailoverOptions::default() };
        let failures_left = Arc::new(AtomicU32::new(0));
        let left = Arc::clone(&failures_left);
        let store = FaultyStore::new(locks.clone(), move |call| {
            let count_down = || left.try_update(Relaxed, Relaxed, |left| left.checked_sub(1));
            (call == Call::Release && count_down().is_ok()).then(throttled)
        });
        let a = Failover::start(store, id("a"), options(FailoverRole::Primary)).unwrap();
        let b = Failover::start(locks, id("b"), options(FailoverRole::Secondary)).unwrap();
        let primary = a.primary().await.unwrap();
        assert!(timeout(Duration::from_secs(2), b.primary()).await.is_err());

        failures_left.store(2, Relaxed);
        tokio::join!(a.stop(), async {
            primary.ends().await;
            drop(primary);
        });
        assert_eq!(failures_left.load(Relaxed), 0);
        assert_eq!(b.status().await.unwrap().primary_node, None);
    });
}

#[test]
fn a_command_reports_why_it_could_not_be_written() {
    for error in [Unanswered::Refused, Unanswered::Unknown] {
        in_simulated_time(async {
            let read_only =
                Fault::FailsAfter(Duration::from_millis(1), error("read-only".to_owned()));
            let store = FaultyStore::new(MemoryLocks::new(), move |call| match call {
                Call::CompareAndSwap { .. } => Some(read_only.clone()),
                Call::Changed => Some(throttled()),
                _ => None,
            });
            let node = NodeId::new("a").unwrap();
            let failover = Failover::start(store, node, FailoverOptions::default()).unwrap();
            let error = failover.pause().await.unwrap_err().to_string();
            assert!(error.contains("read-only"), "{error}");
        });
    }
}

#[test]
fn a_node_becomes_primary_although_an_acquisition_takes_more_than_half_a_lease() {
    in_simulated_time(async {
        let store = FaultyStore::new(MemoryLocks::new(), |call| match call {
            Call::Get { .. } => Some(Fault::LateRequest(Duration::from_millis(300))),
            Call::TryLock => Some(Fault::LateRequest(Duration::from_millis(900))),
            Call::Changed => Some(throttled()),
            _ => None,
        });
        let failover =
            Failover::start(store, NodeId::new("a").unwrap(), FailoverOptions::default()).unwrap();
        let _primary = timeout(Duration::from_secs(10), failover.primary()).await.unwrap().unwrap();
    });
}

#[test]
fn a_node_that_stops_is_no_longer_a_candidate() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let options = FailoverOptions::default();
        let start = |name| {
            Failover::start(locks.clone(), NodeId::new(name).unwrap(), options.clone()).unwrap()
        };
        let candidates = async || {
            sleep(Duration::from_secs(2)).await;
            let (text, _) = locks.get(&record_key(&options)).await.unwrap().unwrap();
            let record: quorate_failover::Record = serde_json::from_slice(&text).unwrap();
            record.candidates.keys().map(NodeId::as_str).collect::<String>()
        };
        let [_a, b, c] = ["a", "b", "c"].map(start);
        assert_eq!(candidates().await, "abc");
        tokio::join!(b.stop(), c.stop());
        assert_eq!(candidates().await, "a");
    });
}

/// A bug in the lock service must not look like a requested stop.
#[test]
fn the_primarys_program_ends_with_the_panic_of_its_store() {
    in_simulated_time(async {
        let store = FaultyStore::new(MemoryLocks::new(), |_| Some(Fault::Panics));
        let node = NodeId::new("a").unwrap();
        let failover = Failover::start(store, node, FailoverOptions::default()).unwrap();
        let error = failover.try_run(async |_| Ok(())).await.unwrap_err();
        assert!(error.to_string().contains("a bug in the store"), "{error}");
        assert_eq!(failover.problem().await, Some(error));
    });
}
