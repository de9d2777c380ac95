//! When a master that has missed writes is ready.

use std::time::Duration;

use quorate::Config;
use quorate_sim::{Direction, Fault};
use tokio::time::sleep;

use crate::support::scene::{Notes, at, crash, node_with, note, now, partition, play};

/// `n0` writes from 10 s on, while `n2` is away until 20 s. Afterwards, `n2` reports whatever it sees.
fn miss_writes(faults: &[(u64, Fault)]) -> Notes {
    play((1, 40), faults, |me| async move {
        let config = Config::builder().enable_state().option("replication.mode", "multi_master");
        let node = node_with(&me, config).await?;
        let data = node.merged().expect("it is enabled");
        if me.index() == 0 && now() < 10_000 {
            at(5_000).await;
            data.set("zone", "old").await?;
            at(10_000).await;
            for n in 0..60 {
                data.set(&format!("k{n}"), vec![0; 250_000]).await?;
            }
            data.set("zone", "new").await?;
        }
        at(18_000).await;
        while me.index() == 2 && now() < 35_000 {
            let is_current = data.get("zone").is_some_and(|zone| zone == "new");
            match node.readiness() {
                Ok(()) => note(&me, if is_current { "current" } else { "stale" }),
                Err(why) => note(&me, &format!("{why:?}")),
            }
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    })
}

#[test]
fn after_a_restart_it_waits_for_the_masters_that_it_reaches_and_for_no_other() {
    for second_crash_at in [15_000, 39_000] {
        let notes = miss_writes(&[(8_000, crash(2, 12_000)), (second_crash_at, crash(1, 24_000))]);
        assert_eq!(notes.all("stale"), []);
        assert!(notes.time("current") < 26_000);
    }
}

#[test]
fn the_end_of_a_partition_takes_no_region_out_of_service() {
    let Fault::Partition { shape, way, lasting, .. } = partition(2, Direction::Both, 12_000) else {
        unreachable!()
    };
    let notes = miss_writes(&[(8_000, Fault::Partition { shape, way, lasting, hold: false })]);
    assert_eq!(notes.all("MergedBehind"), []);
    assert!(notes.time("stale") < notes.time("current"));
}
