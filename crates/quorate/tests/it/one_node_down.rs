//! A new cluster of three nodes, of which the third never starts.

use std::time::Duration;

use quorate::internal::with_initial_members;
use quorate::status::{ClusterId, Configuration};
use quorate::{ConfigBuilder, Node, NodeId};

use crate::common::{PATIENCE, local, with_lasting_leader};

/// Starts two of the three first members. `with` changes their configuration.
async fn start(with: fn(ConfigBuilder) -> ConfigBuilder) -> Vec<Node> {
    let ids = ["a", "b", "c"].map(|name| NodeId::new(name).expect("a name"));
    let mut nodes: Vec<Node> = Vec::new();
    for id in &ids[..2] {
        let config = with(local(id.as_str()))
            .seeds(nodes.first().map(|node| node.address().to_string()))
            .flag("storage.segment_bytes", "65536")
            .enable_state()
            .enable_failover()
            .build()
            .expect("a whole configuration");
        let builder = with_initial_members(
            Node::builder(config).disk(quorate_storage::SimDisk::new().attach()),
            ClusterId(7),
            Configuration::of_voters(ids.clone()),
        );
        nodes.push(builder.start().await.expect("it starts"));
    }
    nodes
}

fn with_strong_writes(config: ConfigBuilder) -> ConfigBuilder {
    config.flag("replication.consistency", "strong")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_transactions_and_session_keys_work_from_the_start() {
    for node in &start(with_lasting_leader).await {
        assert_eq!(node.status().format, 4);
        let state = node.state().within(PATIENCE);
        let lock = state.lock("lock", PATIENCE).await.expect("the lock is free");
        let written =
            lock.state().transaction().set("k", "v").commit().await.map(|it| it.succeeded);
        assert!(written.expect("the lock is held"));
        lock.release().await.expect("it is released");
        let session = state.session(PATIENCE).await.expect("a session");
        drop(session.keep("service", "here").await.expect("it is written"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_becomes_primary_with_strong_consistency() {
    let nodes = start(with_strong_writes).await;
    let primary = tokio::time::timeout(PATIENCE, nodes[0].failover().primary()).await;
    let _role = primary.expect("the role is recorded").expect("failover is on");
    let refused = nodes[0].state().set("k", "v").await;
    assert!(refused.is_err(), "the writes of users still need every node: {refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_repeats_with_strong_consistency() {
    let nodes = start(with_strong_writes).await;
    let (report, mut runs) = tokio::sync::mpsc::unbounded_channel();
    let job = nodes[0].state().job("report").every(Duration::from_millis(100));
    let job = tokio::spawn(job.try_run(move |_| {
        report.send(()).expect("the test listens");
        std::future::ready(Ok(()))
    }));
    for _ in 0..3 {
        let run = tokio::time::timeout(PATIENCE, runs.recv()).await;
        assert_eq!(run, Ok(Some(())), "each run is recorded");
    }
    job.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_and_a_follower_are_one_lock_service() {
    let nodes = start(with_lasting_leader).await;
    let [one, other] = [0, 1].map(|at| nodes[at].state().within(PATIENCE));
    one.set("k", "v").await.expect("two nodes elect a leader");
    assert_eq!(quorate_lock::check_lock_service_pair(&one, &other, "suite").await, Ok(()));
}
