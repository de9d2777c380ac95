//! Settings that change while a node runs, as the managers of the Python package change them.

use std::time::Duration;

use quorate::config::{FailoverRole, ReplicationMode};
use quorate::internal::{current_config, reconfigure};
use quorate::{Config, Node};
use quorate_sim::Direction;
use tokio::time::sleep;

use crate::support::scene::{Actor, Notes, at, node, note, partition, play};

async fn change(node: &Node, edit: impl FnOnce(&mut Config)) -> anyhow::Result<()> {
    let mut config = Config::clone(&current_config(node));
    edit(&mut config);
    Ok(reconfigure(node, config).await?)
}

/// Enables failover on a running node, and changes its lease every few seconds.
async fn keep_changing_the_policy(me: Actor) -> anyhow::Result<()> {
    let node = node(&me).await?;
    for round in 0..8 {
        change(&node, |config| {
            config.failover.enabled = true;
            config.failover.failure_threshold = 3 + round % 3;
            if me.index() == 1 {
                config.failover.role = FailoverRole::Primary;
            }
        })
        .await?;
        let failover = node.failover();
        let me = me.clone();
        let pause = Duration::from_millis(2_000 + 150 * me.index() as u64);
        tokio::spawn(async move {
            while let Ok(primary) = failover.primary().await {
                note(&me, "begins");
                primary.ends().await;
                sleep(Duration::from_millis(100)).await;
                note(&me, "ends");
            }
        });
        sleep(pause).await;
    }
    Ok(())
}

#[track_caller]
fn assert_one_primary_at_a_time(notes: &Notes) {
    let begins = notes.all("begins");
    let ends = notes.all("ends");
    assert!(begins.len() <= ends.len() + 1, "{notes:?}");
    for ((ended, _), (next, _)) in ends.iter().zip(&begins[1..]) {
        assert!(ended <= next, "{notes:?}");
    }
}

#[test]
fn a_primary_keeps_the_role_through_changes_of_its_policy() {
    for seed in quorate_testnet::seeds(5) {
        let notes = play((seed, 20), &[], keep_changing_the_policy);
        let primaries: Vec<usize> = notes.all("begins").iter().map(|(_, node)| *node).collect();
        assert_eq!(primaries, [1; 8], "{seed}: {notes:?}");
    }
}

#[test]
fn changes_of_the_policy_during_a_partition_cause_no_second_primary() {
    for seed in quorate_testnet::seeds(10) {
        let faults = [(5_000 + seed * 230, partition(1, Direction::Both, 5_000))];
        let notes = play((seed, 20), &faults, keep_changing_the_policy);
        assert!(notes.all("begins").iter().any(|(_, node)| *node != 1), "{seed}: {notes:?}");
        assert_one_primary_at_a_time(&notes);
    }
}

#[test]
fn nodes_that_open_their_multi_master_data_one_by_one_converge() {
    let notes = play((1, 20), &[], |me| async move {
        let node = node(&me).await?;
        at(3_000 + 2_000 * me.index() as u64).await;
        for mode in [ReplicationMode::MultiMaster, ReplicationMode::MasterSlave] {
            change(&node, |config| config.replication.mode = mode).await?;
            assert_eq!(node.merged().is_some(), mode == ReplicationMode::MultiMaster);
        }
        change(&node, |config| config.replication.mode = ReplicationMode::MultiMaster).await?;
        let merged = node.merged().expect("the mode is multi_master");
        merged.wait_until(quorate::merged::Merged::is_ready).await;
        merged.add("nodes", 1).await?;
        merged.wait_until(|data| data.count("nodes") == 3).await;
        note(&me, "converged");
        Ok(())
    });
    assert_eq!(notes.all("converged").len(), 3, "{notes:?}");
}
