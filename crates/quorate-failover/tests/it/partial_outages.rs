//! Failover over a lock service that fails some calls and serves the others.

use std::future::{pending, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use quorate_core::{Asked, FencingToken, LockService, NodeId, Unanswered};
use quorate_failover::internal::record_key;
use quorate_failover::{Failover, FailoverOptions, FailoverRole};
use quorate_lock::MemoryLocks;
use tokio::time::{sleep, timeout};

use crate::clocks::in_simulated_time;

#[derive(Clone)]
struct FaultyStore {
    locks: MemoryLocks,
    /// How each wait fails. Without an error, it hangs.
    error: Option<Unanswered>,
    waits: Arc<AtomicU32>,
    write_error: Option<Unanswered>,
    /// How long a read of the record takes. An acquisition takes three times as long.
    latency: Duration,
}

fn delayed<'a, T: Send + 'a>(call: Asked<'a, T>, delay: Duration) -> Asked<'a, T> {
    Box::pin(async move {
        sleep(delay).await;
        call.await
    })
}

impl LockService for FaultyStore {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> Asked<'a, Option<FencingToken>> {
        delayed(self.locks.try_lock(name, owner, ttl), self.latency * 3)
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, bool> {
        self.locks.extend(name, ticket)
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, ()> {
        self.locks.release(name, ticket)
    }

    fn holder<'a>(&'a self, name: &'a str) -> Asked<'a, Option<(String, FencingToken)>> {
        self.locks.holder(name)
    }

    fn get<'a>(&'a self, key: &'a str) -> Asked<'a, Option<(Vec<u8>, u64)>> {
        delayed(self.locks.get(key), self.latency)
    }

    fn compare_and_swap<'a>(&'a self, key: &'a str, at: u64, value: Vec<u8>) -> Asked<'a, bool> {
        let Some(error) = self.write_error.clone() else {
            return self.locks.compare_and_swap(key, at, value);
        };
        Box::pin(async {
            sleep(Duration::from_millis(1)).await;
            Err(error)
        })
    }

    fn changed<'a>(&'a self, _: &'a str, _: u64, _: Duration) -> Asked<'a, u64> {
        self.waits.fetch_add(1, Relaxed);
        match self.error.clone() {
            Some(error) => Box::pin(ready(Err(error))),
            None => Box::pin(pending()),
        }
    }
}

#[test]
fn a_secondary_takes_over_although_every_wait_fails_or_hangs() {
    const PATIENCE: Duration = Duration::from_secs(5);
    let unknown = Unanswered::Unknown("throttled".to_owned());
    let refused = Unanswered::Refused("forbidden".to_owned());
    for error in [Some(unknown), Some(refused), None] {
        in_simulated_time(async {
            let locks = MemoryLocks::new();
            let id = |name: &str| NodeId::new(name).unwrap();
            let options = |role| FailoverOptions { role, ..FailoverOptions::default() };
            let a =
                Failover::start(locks.clone(), id("a"), options(FailoverRole::Primary)).unwrap();
            let primary = a.primary().await.unwrap();
            let store = FaultyStore {
                locks,
                error,
                waits: Arc::default(),
                write_error: None,
                latency: Duration::ZERO,
            };
            let b =
                Failover::start(store.clone(), id("b"), options(FailoverRole::Secondary)).unwrap();
            assert!(timeout(PATIENCE, b.primary()).await.is_err());

            drop(primary);
            a.stop().await;
            let _primary = timeout(PATIENCE, b.primary()).await.unwrap().unwrap();
            assert!(store.waits.load(Relaxed) < 30, "failed waits are paced");
        });
    }
}

#[test]
fn a_command_reports_why_it_could_not_be_written() {
    for error in [Unanswered::Refused, Unanswered::Unknown] {
        in_simulated_time(async {
            let store = FaultyStore {
                locks: MemoryLocks::new(),
                error: Some(Unanswered::Unknown("throttled".to_owned())),
                waits: Arc::default(),
                write_error: Some(error("read-only".to_owned())),
                latency: Duration::ZERO,
            };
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
        let store = FaultyStore {
            locks: MemoryLocks::new(),
            error: Some(Unanswered::Unknown("throttled".to_owned())),
            waits: Arc::default(),
            write_error: None,
            latency: Duration::from_millis(300),
        };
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
