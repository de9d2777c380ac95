//! The time until the next successful write after a crash of the leader.

use quorate_core::Rng;

use super::three_voters;
use crate::three_nodes::{MILLISECOND, Seen};

/// The time in milliseconds, at most 10,000. A sync takes `sync` ms, and `loss` messages per
/// million are lost.
fn next_write_after_a_crash(sync: u32, loss: u32, seed: u64) -> u64 {
    let mut cluster = three_voters();
    cluster.load(2_000 + seed, 50);
    cluster.sync = [MILLISECOND * sync; 3];
    cluster.load(5_000, 50);
    let leader = cluster.leader();
    cluster.set_down(leader, true);
    cluster.seen = Seen::default();
    cluster.net.rng = Rng::stream(seed, "loss");
    cluster.net.links.loss = loss;
    for millisecond in 1..10_000 {
        cluster.load(1, 1);
        if cluster.seen.written > 0 {
            return millisecond;
        }
    }
    10_000
}

#[test]
fn after_a_crash_the_next_write_takes_a_heartbeat_and_a_few_syncs() {
    for sync in [2, 50, 150, 500, 1_000] {
        let time = next_write_after_a_crash(sync, 0, 0);
        assert!(time <= 60 + 4 * u64::from(sync), "{sync} ms: {time} ms");
    }
}

#[test]
#[ignore = "slow"]
fn after_a_crash_the_next_write_takes_less_than_three_seconds_though_messages_are_lost() {
    for sync in [2, 150] {
        let times: Vec<u64> =
            (0..20).map(|seed| next_write_after_a_crash(sync, 300_000, seed)).collect();
        assert!(times.iter().all(|time| *time < 3_000), "{sync} ms: {times:?}");
    }
}
