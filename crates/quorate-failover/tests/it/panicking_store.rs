//! A bug in the lock service must not look like a requested stop.

use std::time::Duration;

use quorate_core::{Asked, FencingToken, LockService, NodeId};
use quorate_failover::{Failover, FailoverOptions};

use crate::clocks::in_simulated_time;

#[derive(Clone)]
struct Panicking;

fn bug<'a, T>() -> Asked<'a, T> {
    Box::pin(async { panic!("a bug in the store") })
}

impl LockService for Panicking {
    fn try_lock<'a>(
        &'a self,
        _: &'a str,
        _: &'a str,
        _: Duration,
    ) -> Asked<'a, Option<FencingToken>> {
        bug()
    }

    fn extend<'a>(&'a self, _: &'a str, _: FencingToken) -> Asked<'a, bool> {
        bug()
    }

    fn release<'a>(&'a self, _: &'a str, _: FencingToken) -> Asked<'a, ()> {
        bug()
    }

    fn holder<'a>(&'a self, _: &'a str) -> Asked<'a, Option<(String, FencingToken)>> {
        bug()
    }

    fn get<'a>(&'a self, _: &'a str) -> Asked<'a, Option<(Vec<u8>, u64)>> {
        bug()
    }

    fn compare_and_swap<'a>(&'a self, _: &'a str, _: u64, _: Vec<u8>) -> Asked<'a, bool> {
        bug()
    }

    fn changed<'a>(&'a self, _: &'a str, _: u64, _: Duration) -> Asked<'a, u64> {
        bug()
    }
}

#[test]
fn the_primarys_program_ends_with_the_panic_of_its_store() {
    in_simulated_time(async {
        let node = NodeId::new("a").unwrap();
        let failover = Failover::start(Panicking, node, FailoverOptions::default()).unwrap();
        let error = failover.try_run(async |_| Ok(())).await.unwrap_err();
        assert!(error.to_string().contains("a bug in the store"), "{error}");
        assert_eq!(failover.problem().await, Some(error));
    });
}
