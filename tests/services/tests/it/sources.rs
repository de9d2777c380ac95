//! Sources of peers and of masters that fail, hang, lie and flap.

use std::time::Duration;

use quorate::errors::Unanswered;
use quorate::internal::{cluster_advice, stop_now};
use quorate::parts::{
    ClusterRecord, DiskId, DnsPeers, MasterNomination, MemoryLocks, NamedMaster, PeerSource,
    Registry, StoreFuture,
};
use quorate::{Config, Node, NodeId};
use quorate_core::ClusterId;
use quorate_storage::SimDisk;
use tokio::time::sleep;

use crate::support::scene::{Actor, FOREVER, at, note, play};

/// Starts a node without seeds on `port`.
async fn start(
    me: &Actor,
    disk: &SimDisk,
    port: u16,
    min_nodes: u32,
    peers: impl PeerSource + 'static,
) -> anyhow::Result<Node> {
    let config = Config::builder()
        .node_id(format!("n{}", me.index()))
        .bind(format!("10.0.0.{}:{port}", me.index() + 1).parse()?)
        .insecure()
        .cluster_name("quorate")
        .flag("storage.segment_bytes", "65536")
        .enable_state();
    let config = if min_nodes == 3 { config } else { config.min_nodes(min_nodes) };
    Ok(Node::builder(config.build()?).disk(disk.attach()).peers(peers).start().await?)
}

#[test]
fn nodes_without_seeds_form_one_cluster_find_each_other_after_a_move_and_never_start_over() {
    for (seed, min_nodes) in [(1, 3), (2, 3), (3, 2), (4, 1)] {
        let registry = Registry::new(MemoryLocks::new(), "shop");
        let notes = play((seed, 100), &[], move |me| {
            let registry = registry.clone();
            async move {
                // The node that may create the cluster is not the best candidate.
                at(200 - 100 * me.index() as u64).await;
                let disk = SimDisk::new();
                let node = start(&me, &disk, 7001, min_nodes, registry.clone()).await?;
                let counts = node.state().within(FOREVER).collection::<u32>("count/");
                counts.update_or_default("", |count| *count += 1).await?;
                note(&me, "written");
                at(30_000).await;
                stop_now(&node);
                node.stopped().await;

                at(32_000).await;
                let empty = start(&me, &SimDisk::new(), 7002, min_nodes, registry.clone()).await?;
                at(60_000).await;
                assert_eq!(empty.status().cluster, None);
                let advice = cluster_advice(&empty.cluster()).join(" ");
                assert!(advice.contains("does not let this node create one"), "{advice}");
                empty.shutdown().await;

                at(70_000).await;
                let node = start(&me, &disk, 7003, min_nodes, registry).await?;
                assert_eq!(
                    node.state().within(FOREVER).collection("count/").get("").await?,
                    Some(3)
                );
                note(&me, "read");
                Ok(())
            }
        });
        assert!(notes.time("written") < 3_000, "{notes:?}");
        assert!(notes.all("read").len() == 3 && notes.time("read") < 75_000, "{notes:?}");
    }
}

#[test]
fn nodes_that_all_believe_that_they_may_create_a_cluster_create_one() {
    for seed in 0..10 {
        let notes = play((seed, 30), &[], |me| async move {
            let next =
                DnsPeers::new(format!("10.0.0.{}:7001", (me.index() + 1) % 3 + 1)).bootstrap(true);
            let node = start(&me, &SimDisk::new(), 7001, 3, next).await?;
            let counts = node.state().within(FOREVER).collection::<u32>("count/");
            note(&me, &counts.update_or_default("", |count| *count += 1).await?.to_string());
            Ok(())
        });
        assert_eq!(["1", "2", "3"].map(|count| notes.all(count).len()), [1; 3], "{notes:?}");
    }
}

#[test]
fn a_witness_that_starts_first_does_not_take_the_right_to_bootstrap() {
    let registry = Registry::new(MemoryLocks::new(), "shop");
    let notes = play((1, 20), &[], move |me| {
        let registry = registry.clone();
        async move {
            if me.index() == 2 {
                let config = Config::builder()
                    .node_id("w")
                    .bind("10.0.0.3:7001".parse()?)
                    .insecure()
                    .cluster_name("quorate")
                    .flag("store.uses", "peers")
                    .flag("cluster.witness", "true")
                    .flag("storage.segment_bytes", "65536")
                    .enable_state();
                let builder = Node::builder(config.build()?).disk(SimDisk::new().attach());
                builder.peers(registry).start().await?;
                return Ok(());
            }
            at(3_000).await;
            let node = start(&me, &SimDisk::new(), 7001, 2, registry).await?;
            node.state().within(FOREVER).with_retries().set("key", "value").await?;
            note(&me, "written");
            Ok(())
        }
    });
    assert_eq!(notes.all("written").len(), 2, "{notes:?}");
}

/// Fails or hangs between the 10th and the 40th second.
struct Outage(Registry<MemoryLocks>, bool);

impl PeerSource for Outage {
    fn peers<'a>(&'a self, me: &'a NodeId, address: &'a str) -> StoreFuture<'a, Vec<String>> {
        match (crate::support::scene::now(), self.1) {
            (10_000..40_000, true) => Box::pin(std::future::pending()),
            (10_000..40_000, false) => {
                Box::pin(async { Err(Unanswered::Refused("wrong password".to_owned())) })
            }
            _ => self.0.peers(me, address),
        }
    }

    fn may_create(&self, disk: DiskId) -> StoreFuture<'_, bool> {
        self.0.may_create(disk)
    }
}

#[test]
fn a_source_that_fails_or_hangs_is_named_in_the_health_summary_and_costs_no_member() {
    for (hangs, cause) in [(false, "wrong password"), (true, "no response within 10s")] {
        let registry = Registry::new(MemoryLocks::new(), "shop");
        let notes = play((1, 70), &[], move |me| {
            let source = Outage(registry.clone(), hangs);
            async move {
                let node = start(&me, &SimDisk::new(), 7001, 3, source).await?;
                at(39_000).await;
                let summary = node.cluster().verdict().await;
                assert!(format!("{summary:?}").contains(cause), "{summary:?}");
                assert_eq!(
                    (summary.level, node.cluster().info().reachable),
                    (quorate::status::Level::Warning, 3)
                );
                at(60_000).await;
                assert_eq!(node.cluster().verdict().await.level, quorate::status::Level::Good);
                note(&me, "done");
                Ok(())
            }
        });
        assert_eq!(notes.all("done").len(), 3);
    }
}

#[test]
fn sources_that_lie_and_flap_cause_few_elections_and_lose_no_write() {
    let notes = play((1, 45), &[], |me| async move {
        let master = NamedMaster::new();
        let builder = me.builder(Config::builder().enable_state().build()?);
        let node = builder.master(master.clone()).start().await?;
        let counts = node.state().within(FOREVER).collection::<u32>("count/");
        for epoch in 1..=100 {
            // Each node names one of the others, and a different one each time.
            let other = NodeId::new(&format!("n{}", (me.index() + 1 + epoch % 2) % 3))?;
            master.name(MasterNomination::new(epoch as u64, other));
            counts.update_or_default("", |count| *count += 1).await?;
            sleep(Duration::from_millis(250)).await;
        }
        at(39_000).await;
        assert_eq!(counts.get("").await?, Some(300));
        // Three nodes, each at most once in 10 s, and a few terms for the first election.
        assert!((6..=15).contains(&node.status().term.0), "{}", node.status().term);
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}

/// Names another cluster from the 10th second on, until an operator deletes that record in the 60th.
struct Superseding(Registry<MemoryLocks>);

impl PeerSource for Superseding {
    fn peers<'a>(&'a self, me: &'a NodeId, address: &'a str) -> StoreFuture<'a, Vec<String>> {
        self.0.peers(me, address)
    }

    fn may_create(&self, disk: DiskId) -> StoreFuture<'_, bool> {
        self.0.may_create(disk)
    }

    fn recorded_cluster(&self) -> StoreFuture<'_, ClusterRecord> {
        match crate::support::scene::now() {
            0..10_000 => self.0.recorded_cluster(),
            10_000..60_000 => Box::pin(async { Ok(ClusterRecord::Cluster(ClusterId(7))) }),
            _ => Box::pin(async { Ok(ClusterRecord::Vacant) }),
        }
    }

    fn record_cluster(&self, expected: ClusterRecord, cluster: ClusterId) -> StoreFuture<'_, bool> {
        if crate::support::scene::now() < 60_000 {
            return self.0.record_cluster(expected, cluster);
        }
        Box::pin(async { Err(Unanswered::Refused("it has claimed the record".to_owned())) })
    }
}

#[test]
fn a_superseded_node_claims_a_vacant_record_only_if_it_has_a_leader() {
    for survivors in [1, 3] {
        let registry = Registry::new(MemoryLocks::new(), "shop");
        let notes = play((1, 110), &[], move |me| {
            let source = Superseding(registry.clone());
            async move {
                let node = start(&me, &SimDisk::new(), 7001, 3, source).await?;
                at(9_000).await;
                if me.index() >= survivors {
                    stop_now(&node);
                    return Ok(());
                }
                at(100_000).await;
                let has_claimed =
                    cluster_advice(&node.cluster()).join(" ").contains("it has claimed");
                note(&me, if has_claimed { "claimed" } else { "waited" });
                Ok(())
            }
        });
        let expected = if survivors == 1 { "waited" } else { "claimed" };
        assert_eq!(notes.all(expected).len(), survivors, "{notes:?}");
    }
}
