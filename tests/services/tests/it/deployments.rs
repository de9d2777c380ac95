//! Everyday events of a Deployment, with the real transport: reused addresses, registries, `init` and recovery.

mod creation;
mod recovery;

use std::time::Duration;

use quorate::errors::{InitError, NotReady, RecoverError, StopReason};
use quorate::internal::stop_without_drain;
use quorate::offline::{Backup, restore_to};
use quorate::parts::{ClusterRecord, DiskId, MemoryLocks, PeerSource, Registry};
use quorate::{Config, ConfigBuilder, Node, NodeBuilder, NodeId};
use quorate_core::{
    BootEpoch, ClusterId, Identity, Record, StoreFuture, Unanswered, choose_mutant,
};
use quorate_sim::{Direction, Fault, Latency, Seat};
use quorate_storage::{Journal, Options, SimDisk};
use tokio::task::JoinSet;

use crate::support::scene::{Actor, FOREVER, Notes, at, crash, nanos, note, now, partition, play};

/// The three machines can each run several nodes on different ports, but these cannot connect to each other.
fn address(machine: usize, port: u16) -> String {
    format!("10.0.0.{}:{port}", machine + 1)
}

fn seeds(port: u16) -> [String; 3] {
    [0, 1, 2].map(|machine| address(machine, port))
}

fn config(me: &Actor, name: &str, port: u16) -> ConfigBuilder {
    Config::builder()
        .node_id(format!("{name}{}", me.index()))
        .flag("bind", &address(me.index(), port))
        .insecure()
        .cluster_name("quorate")
        .flag("storage.segment_bytes", "65536")
        .enable_state()
}

fn pod(me: &Actor, name: &str, port: u16) -> ConfigBuilder {
    config(me, name, port).ephemeral().min_nodes(3)
}

fn on_new_disk(config: ConfigBuilder) -> anyhow::Result<NodeBuilder> {
    Ok(Node::builder(config.build()?).disk(SimDisk::new().attach()))
}

fn registry() -> Registry<MemoryLocks> {
    Registry::new(MemoryLocks::new(), "shop")
}

async fn write(node: &Node, value: &str) -> anyhow::Result<()> {
    node.state().within(FOREVER).collection::<String>("").set("key", &value.to_owned()).await?;
    Ok(())
}

async fn read(node: &Node) -> anyhow::Result<String> {
    let value = node.state().within(FOREVER).collection::<String>("").get("key").await?;
    Ok(value.unwrap_or_default())
}

async fn advice(node: &Node) -> String {
    node.cluster().verdict().await.next.join(" ")
}

/// Three pods with seeds on port 7001, which have a cluster with the value `old` from 5 s on.
async fn install_with_seeds(me: &Actor, config: ConfigBuilder) -> anyhow::Result<Node> {
    let node = on_new_disk(config.seeds(seeds(7001)))?.start().await?;
    if me.index() == 0 {
        at(1_000).await;
        node.init().await?;
        write(&node, "old").await?;
    }
    at(5_000).await;
    Ok(node)
}

/// Checks that `scene` reports `text`, but not with the seeded bug.
fn check(scene: fn() -> Notes, text: &str, seeded_bug: &str) {
    let notes = scene();
    assert!(!notes.all(text).is_empty(), "{notes:?}");
    choose_mutant(Some(seeded_bug));
    let notes = scene();
    choose_mutant(None);
    assert!(notes.all(text).is_empty(), "`{seeded_bug}` was not found");
}

#[test]
fn a_new_node_at_the_address_of_a_dead_member_replaces_it_without_a_lost_connection() {
    let notes = play((1, 60), &[(5_000, crash(2, 1_000))], |me| async move {
        let is_replacement = now() > 1_000;
        let config = config(&me, if is_replacement { "new" } else { "old" }, 7001)
            .seeds(seeds(7001))
            .flag("cluster.replace_after", "20s");
        let node = on_new_disk(config)?.start().await?;
        if is_replacement {
            at(12_000).await;
            let term = node.status().term;
            let mut is_steady = true;
            for tick in 0..500 {
                at(12_000 + 20 * tick).await;
                is_steady &= node.stats().transport.inbound >= 2 && node.readiness().is_ok();
            }
            at(55_000).await;
            let status = node.status();
            if is_steady && status.term == term && status.configuration.votes(node.id()) {
                note(&me, "replaced");
            }
        }
        Ok(())
    });
    notes.time("replaced");
}

#[test]
fn a_first_pod_that_dies_does_not_use_up_the_registry() {
    let registry = registry();
    let notes = play((1, 30), &[(2_000, crash(0, 3_000))], move |me| {
        let registry = registry.clone();
        async move {
            let is_first = me.index() == 0 && now() < 1_000;
            if !is_first {
                at(6_000).await;
            }
            let name = if is_first { "first" } else { "pod" };
            let node = on_new_disk(pod(&me, name, 7001))?.peers(registry).start().await?;
            write(&node, "new").await?;
            note(&me, "written");
            Ok(())
        }
    });
    assert!(notes.all("written").len() == 3 && notes.time("written") > 6_000, "{notes:?}");
}

#[test]
fn a_rollout_from_seeds_to_a_registry_stalls() {
    let notes = play((1, 60), &[], |me| async move {
        let _old = install_with_seeds(&me, pod(&me, "old", 7001)).await?;
        if me.index() == 0 {
            let new = on_new_disk(pod(&me, "new", 7002))?.peers(registry()).start().await?;
            at(55_000).await;
            let advice = advice(&new).await;
            if new.readiness().is_err()
                && advice.contains("cluster.seeds")
                && !advice.contains("init")
            {
                note(&me, "stalls");
            }
        }
        Ok(())
    });
    notes.time("stalls");
}

#[test]
fn pods_that_keep_their_seeds_bring_the_cluster_into_the_registry() {
    let registry = registry();
    let notes = play((1, 40), &[], move |me| {
        let registry = registry.clone();
        async move {
            // `min_nodes` doesn't hold this pod back, so only its seeds can.
            let config = pod(&me, "pod", 7001).min_nodes(1);
            let config = match me.index() {
                0 => return install_with_seeds(&me, config).await.map(drop),
                1 => config.seeds([address(0, 7001)]),
                _ => config,
            };
            at(10_000 * me.index() as u64).await;
            let node = on_new_disk(config)?.peers(registry).start().await?;
            note(&me, &read(&node).await?);
            Ok(())
        }
    });
    assert_eq!(notes.all("old").len(), 2, "{notes:?}");
}

#[test]
fn a_registry_of_an_older_release_leads_to_its_cluster() {
    let registry = registry();
    let notes = play((1, 30), &[], move |me| {
        let registry = registry.clone();
        async move {
            if me.index() == 0 {
                // An older release registers its address and a disk, but no cluster.
                let old = install_with_seeds(&me, pod(&me, "old", 7001)).await?;
                registry.peers(old.id(), &address(0, 7001)).await?;
                registry.may_create(DiskId(1)).await?;
                at(25_000).await;
                let recorded = registry.recorded_cluster().await?;
                assert_eq!(Some(recorded), old.status().cluster.map(ClusterRecord::Cluster));
                assert!(!registry.may_create(DiskId(2)).await?);
                note(&me, "recorded");
                return Ok(());
            }
            at(7_000).await;
            let new = on_new_disk(pod(&me, "new", 7001))?.peers(registry).start().await?;
            note(&me, &read(&new).await?);
            Ok(())
        }
    });
    assert!(notes.all("old").len() == 2 && notes.all("recorded").len() == 1, "{notes:?}");
}

#[test]
fn staging_does_not_join_production_at_a_reused_address() {
    let production = registry();
    let staging = registry();
    let notes = play((1, 60), &[], move |me| {
        let production = production.clone();
        let staging = staging.clone();
        async move {
            production.peers(&NodeId::new("gone")?, &address(0, 7002)).await?;
            let builder = on_new_disk(pod(&me, "production", 7001))?;
            let production = builder.peers(production).start().await?;
            write(&production, "production").await?;
            // Production announces itself to the first pod while that waits for the others.
            at(if me.index() == 0 { 5_000 } else { 30_000 }).await;
            let staging = on_new_disk(pod(&me, "staging", 7002))?.peers(staging).start().await?;
            at(50_000).await;
            let is_apart = production.status().neighbours.len() == 3;
            if is_apart && staging.readiness().is_ok() && read(&staging).await?.is_empty() {
                note(&me, "apart");
            }
            Ok(())
        }
    });
    notes.time("apart");
}

#[test]
fn a_lone_survivor_recovers_and_the_registry_follows() {
    let registry = registry();
    let faults = [1, 2].map(|machine| (15_000, crash(machine, 45_000)));
    let notes = play((1, 80), &faults, move |me| {
        let registry = registry.clone();
        async move {
            let disk = SimDisk::new();
            let start = async |name| {
                let builder = Node::builder(pod(&me, name, 7001).build()?).disk(disk.attach());
                anyhow::Ok(builder.peers(registry.clone()).start().await?)
            };
            if now() > 1_000 {
                let replacement = start("new").await?;
                note(&me, &read(&replacement).await?);
                return Ok(());
            }
            let node = start("old").await?;
            write(&node, "old").await?;
            assert_eq!(node.recover_live().await, Err(RecoverError::TooEarly));
            at(40_000).await;
            assert_eq!(node.recover_live().await, Err(RecoverError::TooEarly));
            at(54_000).await;
            assert!(advice(&node).await.contains("recover --live` on old0"));
            node.recover_live().await?;
            assert_eq!(node.stopped().await, StopReason::Recovered);
            start("old").await?;
            Ok(())
        }
    });
    assert_eq!(notes.all("old").len(), 2, "{notes:?}");
}

#[test]
fn a_pod_that_returns_after_init_refuses_a_recovery_for_as_long_as_it_runs() {
    let registry = registry();
    let faults = [
        (15_000, partition(0, Direction::Both, 25_000)),
        (15_000, crash(1, 1_000)),
        (15_000, crash(2, 1_000)),
    ];
    let notes = play((1, 200), &faults, move |me| {
        let registry = registry.clone();
        async move {
            let is_new = now() > 1_000;
            let config = if is_new { pod(&me, "new", 7002) } else { pod(&me, "old", 7001) };
            let node = on_new_disk(config)?.peers(registry).start().await?;
            if is_new {
                at(25_000).await;
                assert!(node.readiness().is_err(), "the registry still names the old cluster");
                if me.index() == 1 {
                    node.init().await?;
                }
                write(&node, "new").await?;
                note(&me, "written");
                return Ok(());
            }
            for second in (60..190).step_by(5) {
                at(second * 1_000).await;
                assert_eq!(node.recover_live().await, Err(RecoverError::Superseded));
                assert!(advice(&node).await.contains("delete old0"));
            }
            note(&me, "refused");
            Ok(())
        }
    });
    assert!(notes.all("written").len() == 2 && notes.all("refused").len() == 1, "{notes:?}");
}

#[test]
fn init_is_refused_at_once_beside_a_running_cluster() {
    let notes = play((1, 10), &[], |me| async move {
        let _old = install_with_seeds(&me, pod(&me, "old", 7001)).await?;
        let new = on_new_disk(pod(&me, "new", 7002).seeds(seeds(7001)))?.start().await?;
        assert!(matches!(new.init().await, Err(InitError::Exists(_))));
        note(&me, "refused");
        Ok(())
    });
    assert!(notes.all("refused").len() == 3 && notes.time("refused") < 6_000, "{notes:?}");
}

#[test]
fn of_several_inits_at_once_a_registry_admits_one() {
    for seed in 0..5 {
        let registry = registry();
        let notes = play((seed, 20), &[], move |me| {
            let registry = registry.clone();
            async move {
                registry.may_create(DiskId(1)).await?;
                let node = on_new_disk(pod(&me, "pod", 7001))?.peers(registry).start().await?;
                at(2_000).await;
                let (one, other) = tokio::join!(node.init(), node.init());
                for _ in [one, other].iter().flatten() {
                    note(&me, "created");
                }
                write(&node, "new").await?;
                note(&me, "written");
                Ok(())
            }
        });
        assert!(notes.all("created").len() == 1 && notes.all("written").len() == 3, "{notes:?}");
    }
}

/// How many clusters three pods create if they call `init` `gap_ms` after one another.
fn clusters_after_inits(gap_ms: u64, registry: Option<Registry<MemoryLocks>>) -> usize {
    let notes = play((gap_ms, 5), &[], move |me| {
        let registry = registry.clone();
        async move {
            let mut builder = on_new_disk(pod(&me, "pod", 7001).seeds(seeds(7001)))?;
            if let Some(registry) = registry {
                registry.may_create(DiskId(1)).await?;
                builder = builder.peers(registry);
            }
            let node = builder.start().await?;
            // A lower and a higher name follow the first caller.
            at(2_000 + gap_ms * [1, 0, 2][me.index()]).await;
            if node.init().await.is_ok() {
                note(&me, "created");
            }
            Ok(())
        }
    });
    notes.all("created").len()
}

#[test]
fn inits_on_all_pods_create_one_cluster_however_they_overlap() {
    for gap_ms in (0..24).step_by(3) {
        assert_eq!(clusters_after_inits(gap_ms, None), 1, "{gap_ms} ms apart");
        assert_eq!(clusters_after_inits(gap_ms, Some(registry())), 1, "{gap_ms} ms apart");
    }
}

#[test]
fn init_is_refused_while_no_seed_resolves() {
    let notes = play((1, 10), &[], |me| async move {
        // On an IPv4 node this fails to resolve, and needs no name server for that.
        let node = on_new_disk(
            pod(&me, "pod", 7001).seeds(["[fd00::1]:7001", &address(me.index(), 7001)]),
        )?
        .start()
        .await?;
        at(3_000).await;
        let advice = advice(&node).await;
        if matches!(node.init().await, Err(InitError::InDoubt(_))) {
            assert!(advice.contains("cluster.seeds") && !advice.contains("init"), "{advice}");
            note(&me, "refused");
        }
        Ok(())
    });
    notes.time("refused");
}

#[test]
fn init_is_refused_in_a_rollout_that_changes_the_cluster_name() {
    let notes = play((1, 12), &[], |me| async move {
        let _old = install_with_seeds(&me, pod(&me, "old", 7001)).await?;
        let config = pod(&me, "new", 7002).cluster_name("renamed").seeds(seeds(7001));
        let new = on_new_disk(config)?.start().await?;
        at(9_000).await;
        let advice = advice(&new).await;
        if matches!(new.init().await, Err(InitError::InDoubt(_))) {
            assert!(advice.contains("undo") && !advice.contains("init"), "{advice}");
            assert!(!advice.contains("reset"), "{advice}");
            note(&me, "refused");
        }
        Ok(())
    });
    notes.time("refused");
}

#[test]
fn a_pod_that_crashed_before_it_had_any_data_can_create_a_cluster() {
    let notes = play((1, 12), &[], |me| async move {
        // The ID of a cluster is written before its first state.
        let disk = SimDisk::new();
        let config = pod(&me, "pod", 7001).seeds(seeds(7001)).build()?;
        let identity = Identity {
            node: NodeId::new(&format!("pod{}", me.index()))?,
            cluster: ClusterId(7),
            boot: BootEpoch::ZERO,
            disk: DiskId(me.index() as u64 + 1),
            lease: config.replication_config().lease_terms(),
        };
        let (mut journal, _) = Journal::open(disk.attach(), Options::default())?;
        journal.write(&Record::Identity(identity))?;
        journal.sync()?;
        drop(journal);

        let node = Node::builder(config).disk(disk.attach()).start().await?;
        at(3_000).await;
        if me.index() == 0 && node.init().await.is_err() {
            return Ok(());
        }
        write(&node, "new").await?;
        note(&me, "written");
        Ok(())
    });
    notes.time("written");
}

#[test]
fn a_pod_whose_registry_is_down_points_to_it_and_not_to_init() {
    struct Down;

    impl PeerSource for Down {
        fn peers<'a>(&'a self, _: &'a NodeId, _: &'a str) -> StoreFuture<'a, Vec<String>> {
            Box::pin(async { Err(Unanswered::Unknown("it is down".to_owned())) })
        }
    }

    let notes = play((1, 45), &[], |me| async move {
        let node = on_new_disk(pod(&me, "pod", 7001))?.peers(Down).start().await?;
        at(40_000).await;
        let advice = advice(&node).await;
        assert!(advice.contains("has not succeeded") && advice.contains("it is down"), "{advice}");
        assert!(!advice.contains("init") && !advice.contains("Wait"), "{advice}");
        note(&me, "advised");
        Ok(())
    });
    assert!(notes.time("advised") >= 40_000);
}

#[test]
fn a_registry_forgets_retired_pods() {
    let registry = registry();
    let notes = play((1, 30), &[], move |me| {
        let registry = registry.clone();
        async move {
            let node = on_new_disk(pod(&me, "pod", 7001))?.peers(registry.clone()).start().await?;
            at(12_000).await;
            if me.index() == 2 {
                node.shutdown().await;
            } else if me.index() == 0 {
                at(28_000).await;
                note(&me, &registry.peers(node.id(), &address(0, 7001)).await?.join(" "));
            }
            Ok(())
        }
    });
    notes.time(&address(1, 7001));
}

/// The leader of three pods stops while another pod is away for `away_ms`. Notes how many voters it leaves.
fn stop_beside_an_absent_voter(away_ms: u64) -> Notes {
    play((1, 25), &[(15_000, partition(2, Direction::Both, away_ms))], |me| async move {
        let node = install_with_seeds(&me, pod(&me, "pod", 7001)).await?;
        if me.index() == 0 {
            at(15_500).await;
            node.clone().shutdown().await;
            note(&me, &format!("{} voters", node.status().configuration.voters().count()));
        }
        Ok(())
    })
}

#[test]
fn a_leaving_pod_waits_a_moment_before_it_leaves_a_single_voter() {
    check(|| stop_beside_an_absent_voter(1_500), "2 voters", "pause-leaves-one-voter");
    assert!(stop_beside_an_absent_voter(9_000).time("1 voters") < 21_000);
}

#[test]
fn a_leaving_pod_learns_the_outcome_of_its_last_writes() {
    let scene = || {
        // A commit then takes longer than the news of the leave.
        let slow = Fault::SlowLink {
            from: [Seat(1)].into_iter().collect(),
            to: [Seat(0)].into_iter().collect(),
            latency: Latency::Exponential { low: nanos(50), mean: nanos(51) },
        };
        play((1, 20), &[(14_000, slow)], |me| async move {
            let node = install_with_seeds(&me, pod(&me, "pod", 7001)).await?;
            if me.index() == 2 {
                at(15_000).await;
                let write_until_error = |state: quorate::State| async move {
                    loop {
                        if let Err(error) = state.set("key", "value").await {
                            return error;
                        }
                    }
                };
                let writers: JoinSet<_> = (0..8).map(|_| write_until_error(node.state())).collect();
                node.stop();
                let errors = writers.join_all().await;
                if errors.iter().all(|error| error.failure().is_some()) {
                    note(&me, "known");
                }
            }
            Ok(())
        })
    };
    check(scene, "known", "leaves-gossip-before-replies");
}

#[test]
fn a_cancelled_init_still_creates_the_cluster_that_it_has_recorded() {
    let registry = registry();
    let notes = play((1, 20), &[], move |me| {
        let registry = registry.clone();
        async move {
            registry.may_create(DiskId(1)).await?;
            let node = on_new_disk(pod(&me, "pod", 7001))?.peers(registry).start().await?;
            if me.index() == 0 {
                at(2_000).await;
                assert!(tokio::time::timeout(Duration::ZERO, node.init()).await.is_err());
            }
            write(&node, "new").await?;
            note(&me, "written");
            Ok(())
        }
    });
    assert_eq!(notes.all("written").len(), 3, "{notes:?}");
}

#[test]
fn a_pod_with_another_failover_store_stays_unready() {
    let store = MemoryLocks::new();
    let notes = play((1, 40), &[], move |me| {
        let store = store.clone();
        async move {
            if me.index() == 0 {
                let old = install_with_seeds(&me, pod(&me, "old", 7001).enable_failover()).await?;
                at(35_000).await;
                assert_eq!(old.readiness(), Ok(()));
                return Ok(());
            }
            at(15_000).await;
            let new = on_new_disk(pod(&me, "new", 7001).seeds(seeds(7001)))?;
            let new = new.failover_over(store).start().await?;
            for tick in 0..2_000 {
                at(15_000 + 10 * tick).await;
                assert!(new.readiness().is_err());
            }
            assert_eq!(new.readiness(), Err(NotReady::FailoverStore));
            note(&me, "unready");
            Ok(())
        }
    });
    assert_eq!(notes.all("unready").len(), 2, "{notes:?}");
}

#[test]
fn the_only_voter_hands_over_even_if_it_skips_its_drain() {
    let notes = play((1, 15), &[], |me| async move {
        if me.index() == 2 {
            return Ok(());
        }
        let node = install_with_seeds(&me, pod(&me, "pod", 7001)).await?;
        if me.index() == 0 {
            let _stuck = node.state().lifecycle().delay_stop(FOREVER);
            stop_without_drain(&node);
            node.stopped().await;
            note(&me, "stopped");
        } else {
            at(10_000).await;
            note(&me, &read(&node).await?);
        }
        Ok(())
    });
    assert!(notes.time("stopped") < notes.time("old"));
}

/// A backup with the value `old`, of a cluster that has stopped.
async fn old_backup(me: &Actor) -> anyhow::Result<Backup> {
    let node = on_new_disk(config(me, "gone", 7003).min_nodes(1))?.start().await?;
    write(&node, "old").await?;
    let backup = node.backup(FOREVER).await?;
    node.shutdown().await;
    Ok(backup)
}

/// The disk of `pod0` after it has received a snapshot that names only a retired pod.
async fn half_joined_disk(me: &Actor, cluster: ClusterId) -> anyhow::Result<SimDisk> {
    let retired = SimDisk::new();
    let backup = old_backup(me).await?;
    restore_to(retired.attach(), NodeId::new("retired")?, &backup, 0, None)?.carry_out()?;
    let (_, stored) = Journal::open(retired.attach(), Options::default())?;
    let identity = stored.identity.expect("a restore writes it");

    let disk = SimDisk::new();
    let (mut journal, _) = Journal::open(disk.attach(), Options::default())?;
    journal.write(&Record::Identity(Identity {
        node: NodeId::new("pod0")?,
        cluster,
        ..identity
    }))?;
    journal.write(&Record::Ballot(stored.ballot))?;
    journal.write(&Record::Snapshot(stored.snapshot.expect("a restore writes it")))?;
    journal.sync()?;
    Ok(disk)
}

#[test]
fn the_last_copy_is_recovered_even_if_its_pod_never_learned_the_cluster_id() {
    for cluster in [ClusterId(7), ClusterId::NONE] {
        let notes = play((1, 55), &[], move |me| async move {
            let has_data = me.index() == 0;
            let disk =
                if has_data { half_joined_disk(&me, cluster).await? } else { SimDisk::new() };
            let config = pod(&me, "pod", 7001).seeds(seeds(7001)).build()?;
            let start = || Node::builder(config.clone()).disk(disk.attach()).start();
            let mut node = start().await?;
            at(40_000).await;
            let advice = advice(&node).await;
            assert!(advice.contains("recover --live` on pod0"), "{advice}");
            assert_eq!(node.init().await, Err(InitError::Exists(NodeId::new("pod0")?)));
            at(46_000).await;
            if has_data {
                node.recover_live().await?;
                node.stopped().await;
                node = start().await?;
            }
            note(&me, &read(&node).await?);
            Ok(())
        });
        assert_eq!(notes.all("old").len(), 3, "{cluster}: {notes:?}");
    }
}

#[test]
fn a_restored_node_replaces_the_record_of_the_registry_only_once() {
    let registry = registry();
    let notes = play((1, 70), &[], move |me| {
        let registry = registry.clone();
        async move {
            let disk = SimDisk::new();
            let id = NodeId::new(&format!("n{}", me.index()))?;
            restore_to(disk.attach(), id, &old_backup(&me).await?, 0, None)?.carry_out()?;
            let config = config(&me, "n", 7001).build()?;
            let builder = || Node::builder(config.clone()).disk(disk.attach());
            // A run that never reaches the registry doesn't use up the right.
            builder().start().await?.shutdown().await;

            at(5_000 + 3_000 * me.index() as u64).await;
            let mut node = builder().peers(registry.clone()).start().await?;
            let ours = node.status().cluster.map(ClusterRecord::Cluster);
            let is_last = me.index() == 2;
            for second in 14..60 {
                at(second * 1_000).await;
                assert_eq!(Some(registry.recorded_cluster().await?) == ours, is_last);
                if second == 40 && me.index() == 0 {
                    node.shutdown().await;
                    node = builder().peers(registry.clone()).start().await?;
                }
            }
            assert_eq!(advice(&node).await.contains("the registry names the cluster"), !is_last);
            note(&me, "steady");
            Ok(())
        }
    });
    assert_eq!(notes.all("steady").len(), 3, "{notes:?}");
}

#[test]
fn a_removed_node_with_an_empty_disk_is_told_how_to_return() {
    let notes = play((1, 30), &[], |me| async move {
        let node = on_new_disk(config(&me, "n", 7001).seeds(seeds(7001)))?.start().await?;
        at(8_000).await;
        if me.index() == 0 {
            at(12_000).await;
            let removal =
                quorate_core::Change::Remove { id: NodeId::new("n2")?, may_return: false };
            node.cluster().change(removal, FOREVER).await?;
        } else if me.index() == 2 {
            node.shutdown().await;
            at(16_000).await;
            let node =
                on_new_disk(config(&me, "n", 7001).seeds([address(0, 7001)]))?.start().await?;
            at(25_000).await;
            let advice = advice(&node).await;
            assert!(advice.contains("add n2`"), "{advice}");
            note(&me, "advised");
        }
        Ok(())
    });
    assert_eq!(notes.all("advised").len(), 1, "{notes:?}");
}
