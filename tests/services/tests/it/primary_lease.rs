//! What the primary's lease outlasts, with the default timing of an embedded primary and of `failover.command`.

use quorate::config::FailoverRole;
use quorate::internal::with_supervised_command;
use quorate::status::Problem;
use quorate::{Config, ConfigBuilder, Node, NodeId};
use quorate_sim::{Direction, Fault};
use quorate_storage::SimDisk;
use tokio::time::sleep;

use crate::support::scene::{
    Actor, FOREVER, Notes, at, crash, nanos, note, now, partition, play, play_on_slow_disks, seat,
};

/// `n0` is the home.
fn config(me: &Actor) -> ConfigBuilder {
    let role = if me.index() == 0 { FailoverRole::Primary } else { FailoverRole::Secondary };
    Config::builder().enable_failover().failover_role(role)
}

/// Competes for the role, and notes each beginning and loss. A stopping program takes a third of the lease.
fn compete(me: &Actor, node: &Node) {
    let me = me.clone();
    let failover = node.failover();
    tokio::spawn(async move {
        while let Ok(primary) = failover.primary().await {
            note(&me, "begins");
            primary.lost().await;
            note(&me, "lost");
            sleep(failover.lease() / 3).await;
            note(&me, "stopped");
        }
    });
}

/// Starts a node with the timing of `failover.command`.
async fn supervising(me: Actor) -> anyhow::Result<()> {
    let config = config(&me).option("failover.command", "serve").build()?;
    compete(&me, &with_supervised_command(me.builder(config), true).start().await?);
    Ok(())
}

const fn pause(index: u8, millis: u64) -> Fault {
    Fault::Pause { target: seat(index), lasting: nanos(millis) }
}

#[track_caller]
fn assert_one_run(notes: &Notes, seed: u64) {
    assert!(notes.all("begins").len() == 1 && notes.all("lost").is_empty(), "{seed}: {notes:?}");
}

#[test]
fn a_command_outlasts_a_pause_of_all_nodes_for_three_seconds() {
    for seed in quorate_testnet::seeds(10) {
        let faults = [0, 1, 2].map(|node| (12_000 + seed % 10 * 31, pause(node, 3_000)));
        assert_one_run(&play((seed, 25), &faults, supervising), seed);
    }
}

#[test]
fn a_command_outlasts_a_pause_of_two_seconds_while_a_node_is_down() {
    for seed in quorate_testnet::seeds(10) {
        let paused = (seed % 2) as u8;
        let faults = [(11_000, crash(2, 60_000)), (14_000 + seed % 10 * 31, pause(paused, 2_000))];
        assert_one_run(&play((seed, 25), &faults, supervising), seed);
    }
}

#[test]
fn a_command_outlasts_syncs_of_half_a_second() {
    for seed in quorate_testnet::seeds(10) {
        assert_one_run(&play_on_slow_disks(500, (seed, 90), supervising), seed);
    }
}

#[test]
fn a_node_with_the_short_lease_waits_for_a_primary_with_the_long_one() {
    let faults = [(12_000, partition(0, Direction::Both, 60_000))];
    let notes = play((1, 30), &faults, |me| async move {
        if me.index() == 0 {
            return supervising(me).await;
        }
        let node = me.node(config(&me).build()?).await?;
        at(5_000).await;
        compete(&me, &node);
        Ok(())
    });
    let [(_, 0), (next, 1 | 2)] = notes.all("begins")[..] else { panic!("{notes:?}") };
    assert!(notes.time("stopped") < next, "{notes:?}");
}

#[test]
fn a_primary_outlasts_the_loss_of_its_secondary_beside_a_witness() {
    for seed in quorate_testnet::seeds(40) {
        let leader = NodeId::new(if seed % 2 == 0 { "n0" } else { "n1" }).ok();
        let faults = [(15_000 + seed % 40 * 13, partition(1, Direction::Both, 60_000))];
        let notes = play((seed, 20), &faults, move |me| {
            let leader = leader.clone();
            async move {
                let config =
                    config(&me).insecure().seeds(me.seeds()).flag("bind", &me.seeds()[me.index()]);
                let config = match me.index() {
                    2 => config.flag("cluster.witness", "true"),
                    _ => config.min_nodes(2),
                };
                let name = format!("n{}", me.index());
                let node = me.pod(config.build()?, &name, &SimDisk::new()).start().await?;
                compete(&me, &node);
                if me.index() == 0 && now() < 10_000 {
                    at(10_000).await;
                    node.cluster().transfer_leadership(leader, FOREVER).await?;
                }
                Ok(())
            }
        });
        assert_one_run(&notes, seed);
    }
}

#[test]
fn the_status_names_disks_whose_syncs_cost_the_role() {
    for (sync_ms, is_named) in [(20, false), (300, true)] {
        let notes = play_on_slow_disks(sync_ms, (1, 90), |me| async move {
            let node = me.node(config(&me).build()?).await?;
            compete(&me, &node);
            at(80_000).await;
            let problems = node.cluster().verdict().await.problems;
            if problems.iter().any(|problem| problem.code == Problem::DiskSlow) {
                note(&me, "named");
            }
            Ok(())
        });
        assert_eq!(notes.all("named").len(), if is_named { 3 } else { 0 }, "{notes:?}");
    }
}
