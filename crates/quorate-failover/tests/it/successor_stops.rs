//! A rollout often stops two instances at almost the same time: the primary, and the node to which it hands over.

use std::time::Duration;

use quorate_failover::internal::stop_for_restart;
use quorate_failover::{FailoverOptions, FailoverRole};
use quorate_lock::MemoryLocks;
use tokio::time::{sleep, timeout};

use crate::clocks::in_simulated_time;
use crate::faulty_store::{Fault, FaultyStore};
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
        let store = FaultyStore::new(MemoryLocks::new(), |_| Some(Fault::LateResponse(LATENCY)));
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
