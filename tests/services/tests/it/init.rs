//! `init` on nodes that keep their disks and only join.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::errors::{InitError, StartError};
use quorate::{Config, ConfigBuilder, Node, NodeId};
use quorate_core::{BootEpoch, ClusterId, DiskId, Identity, LeaseTiming, Record};
use quorate_sim::service::Me;
use quorate_sim::{Direction, service};
use quorate_storage::{Journal, OpenError, Options, SimDisk};
use tokio::time::{sleep, timeout};

use crate::support::scene::{FOREVER, at, crash, note, partition, play, play_with};

fn config() -> ConfigBuilder {
    Config::builder().enable_state().flag("storage.segment_bytes", "65536")
}

async fn start<S>(me: &Me<S>, config: ConfigBuilder, disk: &SimDisk) -> Result<Node, StartError> {
    let mut config = config.seeds(me.seeds()).advertise(&me.seeds()[me.index()]).build()?;
    config.cluster.join = config.cluster.min_nodes.is_none();
    me.pod(config, &format!("n{}", me.index()), disk).start().await
}

#[test]
fn it_returns_once_the_voters_are_in_place() {
    for (nodes, has_witness, voters) in [
        (1, false, 1),
        (2, false, 2),
        (2, true, 1),
        (3, false, 3),
        (3, true, 3),
        (4, false, 3),
        (4, true, 3),
        (5, true, 5),
        (6, false, 5),
    ] {
        let notes = play_with(nodes, (1, 30), &[], move |me| async move {
            let is_witness = has_witness && me.index() == 1;
            let config = config().flag("cluster.witness", &is_witness.to_string());
            let node = start(&me, config, &SimDisk::new()).await?;
            at(2_000).await;
            assert_eq!(node.status().cluster, None);
            if is_witness {
                assert_eq!(node.init().await, Err(InitError::NotAllowed));
            } else if me.index() == 0 {
                node.init().await?;
                let voters = node.status().committed_configuration().voters().count();
                note(&me, &format!("{voters} voters"));
            }
            Ok(())
        });
        notes.time(&format!("{voters} voters"));
    }
}

#[test]
fn it_finishes_although_its_caller_has_gone() {
    let notes = play_with(2, (1, 20), &[], |me| async move {
        let node = start(&me, config(), &SimDisk::new()).await?;
        at(2_000).await;
        if me.index() == 0 {
            assert!(timeout(Duration::ZERO, node.init()).await.is_err());
        }
        at(15_000).await;
        assert_eq!(node.status().configuration.voters().count(), 2);
        assert!(matches!(node.init().await, Err(InitError::Exists(_))));
        note(&me, "votes");
        Ok(())
    });
    assert_eq!(notes.all("votes").len(), 2, "{notes:?}");
}

#[test]
fn it_reports_a_voter_that_dies_before_it_has_its_vote() {
    let notes = play((1, 90), &[(3_000, crash(2, 120_000))], |me| async move {
        let node = start(&me, config(), &SimDisk::new()).await?;
        at(2_000).await;
        if me.index() == 0 {
            assert_eq!(node.init().await, Err(InitError::VotersMissing));
            assert!(node.status().cluster.is_some());
            note(&me, "reported");
        }
        Ok(())
    });
    notes.time("reported");
}

#[test]
fn a_silent_seed_may_have_the_data() {
    for fault in [crash(2, 60_000), partition(2, Direction::Both, 60_000)] {
        let notes = play((1, 30), &[(500, fault)], |me| async move {
            let node = start(&me, config(), &SimDisk::new()).await?;
            at(2_000).await;
            if me.index() == 0 {
                let refusal = node.init().await.expect_err("n2 is silent").to_string();
                assert!(
                    refusal.contains(&format!("no response from {}", me.seeds()[2])),
                    "{refusal}"
                );
                assert_eq!(node.status().cluster, None);
                note(&me, "refused");
            }
            Ok(())
        });
        notes.time("refused");
    }
}

#[test]
fn it_is_refused_beside_a_node_that_forms_a_cluster_by_itself() {
    let notes = play((1, 20), &[], |me| async move {
        let config = if me.index() == 2 { config().min_nodes(5) } else { config() };
        let node = start(&me, config, &SimDisk::new()).await?;
        at(2_000).await;
        let refusal = node.init().await.expect_err("n2 lacks the option").to_string();
        assert!(refusal.contains("`cluster.join`"), "{refusal}");
        note(&me, "refused");
        Ok(())
    });
    assert_eq!(notes.all("refused").len(), 3, "{notes:?}");
}

/// A disk with nothing but the ID of a cluster, which a creator writes first.
fn disk_with_cluster_id(was_damaged: bool) -> anyhow::Result<SimDisk> {
    let identity = Identity {
        node: NodeId::new("n0")?,
        cluster: ClusterId(7),
        boot: BootEpoch::ZERO,
        disk: DiskId(1),
        lease: LeaseTiming::default(),
    };
    let disk = SimDisk::new();
    let (mut journal, _) = Journal::open(disk.attach(), Options::default())?;
    journal.write(&Record::Identity(identity.clone()))?;
    journal.sync()?;
    drop(journal);
    if was_damaged {
        Journal::put_aside(&mut *disk.attach(), identity, OpenError::RestoreUnfinished)?;
    }
    Ok(disk)
}

#[test]
fn an_interrupted_creation_is_no_cluster_but_a_damaged_journal_is() {
    for (was_damaged, expected) in [(false, "created"), (true, "exists")] {
        let notes = play((1, 30), &[], move |me| async move {
            let disk =
                if me.index() == 0 { disk_with_cluster_id(was_damaged)? } else { SimDisk::new() };
            let node = start(&me, config(), &disk).await?;
            at(3_000).await;
            if me.index() == 1 {
                match node.init().await {
                    Err(InitError::Exists(_)) => note(&me, "exists"),
                    created => note(&me, created.map(|_| "created")?),
                }
            }
            Ok(())
        });
        notes.time(expected);
    }
}

#[test]
fn a_crash_at_any_moment_of_three_concurrent_calls_leaves_one_cluster() {
    for crash_at in (2_000..2_240).step_by(6) {
        let disks = [(); 3].map(|()| SimDisk::new());
        let notes = play((crash_at, 25), &[(crash_at, crash(0, 300))], move |me| {
            let disk = disks[me.index()].clone();
            async move {
                let node = start(&me, config(), &disk).await?;
                at(2_000).await;
                while node.status().cluster.is_none() {
                    let _ = node.init().await;
                    sleep(Duration::from_millis(100)).await;
                }
                node.state().within(FOREVER).set(format!("n{}", me.index()), "here").await?;
                at(20_000).await;
                for key in ["n0", "n1", "n2"] {
                    assert!(node.state().within(FOREVER).get(key).await?.is_some(), "{key}");
                }
                note(&me, "shares the data");
                Ok(())
            }
        });
        assert_eq!(notes.all("shares the data").len(), 3, "{crash_at}: {notes:?}");
    }
}

#[derive(Debug, Default)]
struct World {
    disks: [SimDisk; 3],
    /// The clusters that have had a leader.
    clusters: BTreeSet<ClusterId>,
}

#[test]
#[ignore = "slow"]
fn no_fault_lets_nodes_that_all_call_it_create_two_clusters() {
    let hunt = service(3, World::default, |me| async move {
        let index = me.index();
        let disk = me.outside().call(move |world| world.disks[index].clone()).await;
        let node = start(&me, config(), &disk).await?;
        // By then, the faults have begun.
        at(5_000).await;
        loop {
            let _ = timeout(Duration::from_millis(500), node.init()).await;
            let status = node.status();
            if let Some(cluster) = status.cluster.filter(|_| status.leader.is_some()) {
                me.outside().tell(move |world| world.clusters.extend([cluster]));
            }
            sleep(Duration::from_millis(300)).await;
            if node.liveness().is_err() {
                return anyhow::Ok(());
            }
        }
    })
    .always("there is one cluster", |world| world.clusters.len() <= 1)
    .seeds(0..100);
    assert!(hunt.found.is_none(), "{hunt}");
}
