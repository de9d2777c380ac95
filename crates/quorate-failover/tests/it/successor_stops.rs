//! A rollout often stops two instances at almost the same time: the primary, and the node to which it hands over.

use std::time::Duration;

use quorate_core::{Asked, FencingToken, LockService};
use quorate_failover::internal::stop_for_restart;
use quorate_failover::{FailoverOptions, FailoverRole};
use quorate_lock::MemoryLocks;
use tokio::time::{sleep, timeout};

use crate::clocks::in_simulated_time;
use crate::running::start;

const LATENCY: Duration = Duration::from_millis(10);

#[test]
fn a_third_node_takes_over_promptly_whenever_the_successor_stops() {
    let delays = (0..40).map(|steps| LATENCY / 2 * steps);
    let slow: Vec<Duration> = delays.filter(|delay| !is_taken_over_promptly(*delay)).collect();
    assert!(slow.is_empty(), "the role stayed free if the successor stopped after {slow:?}");
}

/// Stops the primary `a`, and its successor `b` after `delay`. Returns whether `c` is primary within half a lease.
fn is_taken_over_promptly(delay: Duration) -> bool {
    in_simulated_time(async {
        let store = SlowResponses(MemoryLocks::new());
        let lease = FailoverOptions::default().policy.lease();
        let a = start(&store, "a", FailoverRole::Primary);
        let primary = a.primary().await.unwrap();
        let b = start(&store, "b", FailoverRole::Secondary);
        let c = start(&store, "c", FailoverRole::Secondary);

        let work_of_a = async {
            primary.ends().await;
            sleep(LATENCY * 10).await;
            drop(primary);
        };
        let work_of_b = async {
            if let Ok(primary) = b.primary().await {
                primary.ends().await;
            }
        };
        let stops = async {
            sleep(lease).await;
            tokio::join!(a.stop(), async {
                sleep(delay).await;
                b.stop().await;
            });
        };
        let takeover = timeout(lease + lease / 2, c.primary());
        let ((), (), (), takeover) = tokio::join!(work_of_a, work_of_b, stops, takeover);
        matches!(takeover, Ok(Ok(_)))
    })
}

#[test]
fn a_primary_that_stops_for_a_restart_keeps_its_reservation() {
    in_simulated_time(async {
        let store = MemoryLocks::new();
        let lease = FailoverOptions::default().policy.lease();
        let a = start(&store, "a", FailoverRole::Primary);
        let primary = a.primary().await.unwrap();
        let b = start(&store, "b", FailoverRole::Secondary);

        let work_of_a = async {
            primary.ends().await;
            drop(primary);
        };
        tokio::join!(work_of_a, stop_for_restart(&a));
        assert!(timeout(lease / 2, b.primary()).await.is_err());
        timeout(lease, b.primary()).await.unwrap().unwrap().release().await.unwrap();
    });
}

/// A store whose calls take effect at once, and return after [`LATENCY`].
#[derive(Clone)]
struct SlowResponses(MemoryLocks);

fn slow<'a, T: Send + 'a>(call: Asked<'a, T>) -> Asked<'a, T> {
    Box::pin(async move {
        let response = call.await;
        sleep(LATENCY).await;
        response
    })
}

impl LockService for SlowResponses {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> Asked<'a, Option<FencingToken>> {
        slow(self.0.try_lock(name, owner, ttl))
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, bool> {
        slow(self.0.extend(name, ticket))
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, ()> {
        slow(self.0.release(name, ticket))
    }

    fn holder<'a>(&'a self, name: &'a str) -> Asked<'a, Option<(String, FencingToken)>> {
        slow(self.0.holder(name))
    }

    fn get<'a>(&'a self, key: &'a str) -> Asked<'a, Option<(Vec<u8>, u64)>> {
        slow(self.0.get(key))
    }

    fn compare_and_swap<'a>(&'a self, key: &'a str, at: u64, value: Vec<u8>) -> Asked<'a, bool> {
        slow(self.0.compare_and_swap(key, at, value))
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> Asked<'a, u64> {
        slow(self.0.changed(prefix, seen, wait))
    }
}
