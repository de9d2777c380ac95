//! When a master that misses writes is ready.

use std::time::Duration;

use quorate::errors::BackupError;
use quorate::status::Problem;
use quorate::{Config, NodeId};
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

#[test]
fn a_master_that_is_cut_off_is_ready_only_if_it_can_write_at_its_default_level() {
    for (level, expected) in [("eventual", "Ok(())"), ("quorum", "Err(NoLeader)")] {
        let faults = [(8_000, partition(2, Direction::Both, 12_000))];
        let notes = play((1, 25), &faults, move |me| async move {
            let config =
                Config::builder().enable_state().option("replication.mode", "multi_master");
            let node = node_with(&me, config.option("replication.consistency", level)).await?;
            at(15_000).await;
            if me.index() == 2 {
                note(&me, &format!("{:?}", node.readiness()));
            }
            Ok(())
        });
        assert_eq!(notes.all(expected).len(), 1, "{notes:?}");
    }
}

#[test]
fn a_node_in_another_mode_is_reported_and_makes_no_backup() {
    let notes = play((1, 25), &[], |me| async move {
        let mode = if me.index() == 2 { "master_slave" } else { "multi_master" };
        let node =
            node_with(&me, Config::builder().enable_state().option("replication.mode", mode))
                .await?;
        at(15_000).await;
        let problems = node.cluster().verdict().await.problems;
        let found = problems.into_iter().find(|it| it.code == Problem::NotMultiMaster);
        assert_eq!(found.and_then(|it| it.node), Some(NodeId::new("n2")?));
        if me.index() == 2 {
            assert!(matches!(
                node.backup(Duration::from_secs(5)).await,
                Err(BackupError::Incomplete)
            ));
        }
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}
