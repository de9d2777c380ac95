//! Embedded nodes that find each other, and their leader, through a real PostgreSQL, etcd or Kubernetes API server.

use std::path::Path;
use std::time::Duration;

use quorate::internal::{cluster_advice, stop_now};
use quorate::parts::{
    LockMaster, LockService, MasterSource as _, Registry, check_master_source, check_peer_source,
};
use quorate::{Config, Node, NodeId};
use quorate_etcd::EtcdLocks;
use quorate_kubernetes::KubernetesLocks;
use quorate_postgres::PostgresLocks;
use quorate_tests::{PATIENCE, Server, etcd, free_port, kubernetes, postgres, start_postgres};
use tokio::time::{sleep, timeout};

async fn until<T>(what: &str, mut condition: impl AsyncFnMut() -> Option<T>) -> T {
    let reached = async {
        loop {
            match condition().await {
                Some(value) => return value,
                None => sleep(Duration::from_millis(20)).await,
            }
        }
    };
    timeout(PATIENCE * 2, reached).await.unwrap_or_else(|_| panic!("never: {what}"))
}

fn id(name: &str) -> NodeId {
    NodeId::new(name).expect("a name")
}

/// Starts three nodes without seeds, on new ports.
async fn start(store: &(impl LockService + Clone + 'static), directory: &Path) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for name in ["a", "b", "c"] {
        let config = Config::builder()
            .node_id(name)
            .data_dir(directory.join(name))
            .bind(([127, 0, 0, 1], free_port()).into())
            .enable_state();
        let config = config.build().expect("it is valid");
        // A child that another test is forking can hold the lock of the directory for a moment.
        let start = async || {
            let builder = Node::builder(config.clone())
                .peers(Registry::new(store.clone(), "shop"))
                .master(LockMaster::new(store.clone(), "shop", id(name)));
            builder.start().await.ok()
        };
        nodes.push(until("the node starts", start).await);
    }
    nodes
}

async fn check<S: LockService + Clone + 'static>(one: S, other: S, server: &mut Server) {
    let registries = [&one, &other].map(|store| Registry::new(store.clone(), "suite"));
    assert_eq!(check_peer_source(&registries[0], &registries[1]).await, Ok(()));
    let mut first = LockMaster::new(one.clone(), "suite", id("a"));
    first.named().await;
    let renominate = async || {
        drop(first);
        id("b")
    };
    assert_eq!(
        check_master_source(&mut LockMaster::new(other, "suite", id("b")), renominate).await,
        Ok(())
    );

    let directory = tempfile::tempdir().expect("a directory");
    let mut nodes: Vec<Node> = Vec::new();
    for starts in [3, 6] {
        for node in &nodes {
            stop_now(node);
        }
        for node in nodes {
            node.stopped().await;
        }
        nodes = start(&one, directory.path()).await;
        let counts = |node: &Node| node.state().within(PATIENCE).collection::<u32>("count/");
        for node in &nodes {
            counts(node).update_or_default("", |count| *count += 1).await.expect("a write");
        }
        assert_eq!(counts(&nodes[0]).get("").await.expect("a read"), Some(starts));
    }

    // Leadership returns to the holder of the lock.
    let holder =
        async || Some(id(one.holder("\0quorate/master/shop").await.ok()??.0.split(' ').next()?));
    let leads = async || holder().await.filter(|it| nodes[0].status().leader.as_ref() == Some(it));
    let leader = until("the holder leads", &leads).await;
    let other = nodes.iter().map(Node::id).find(|id| **id != leader).cloned();
    let moved = async || nodes[0].cluster().transfer_leadership(other.clone(), PATIENCE).await.ok();
    let term = until("a transfer", moved).await.term;
    until("the holder leads again", async || {
        let leader = leads().await?;
        (nodes[0].status().term >= term).then_some(leader)
    })
    .await;

    server.kill();
    let names_both = async || {
        let advice = cluster_advice(&nodes[0].cluster()).join(" ");
        (advice.contains("peer discovery is failing") && advice.contains("nominates the leader"))
            .then_some(())
    };
    until("the health summary names the store", names_both).await;
    nodes[0]
        .state()
        .within(PATIENCE)
        .with_retries()
        .set("k", "v")
        .await
        .expect("the cluster works without the store");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_finds_the_nodes_and_names_their_leader() {
    let Some(mut server) = postgres() else { return };
    start_postgres(&mut server);
    let address = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
    let connect = async || PostgresLocks::connect(&address, tokio_postgres::NoTls).await.ok();
    check(
        until("a connection", &connect).await,
        until("a connection", &connect).await,
        &mut server,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_finds_the_nodes_and_names_their_leader() {
    let Some(mut server) = etcd() else { return };
    let connect =
        || EtcdLocks::connect([format!("http://127.0.0.1:{}", server.port)]).expect("an address");
    let one = connect();
    let other = connect();
    until("etcd has a leader", async || one.holder("x").await.ok()).await;
    check(one, other, &mut server).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kubernetes_finds_the_nodes_and_names_their_leader() {
    let Some(mut server) = kubernetes() else { return };
    let file = kube::config::Kubeconfig::read_from(server.path("admin")).expect("a kubeconfig");
    let config =
        kube::Config::from_custom_kubeconfig(file, &Default::default()).await.expect("it is valid");
    let connect = || KubernetesLocks::with_config(config.clone()).expect("it is valid");
    check(connect(), connect(), &mut server).await;
}
