//! Failover of running nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use quorate::config::{FailoverRole, Timing};
use quorate::errors::Unanswered;
use quorate::internal::with_initial_members;
use quorate::status::{ClusterId, Configuration, FailoverStatus};
use quorate::{BoxError, Lock, Node, NodeId};

use crate::common::{PATIENCE, local, with_lasting_leader};

/// Three nodes with long timeouts, so that a slow machine does not move the role.
async fn start(directory: &std::path::Path) -> Vec<Node> {
    let ids = ["a", "b", "c"].map(|name| NodeId::new(name).expect("a name"));
    let mut nodes: Vec<Node> = Vec::new();
    for id in &ids {
        let is_home = nodes.is_empty();
        let config = with_lasting_leader(local(id.as_str()))
            .data_dir(directory.join(id.as_str()))
            .seeds(nodes.first().map(|node| node.address().to_string()))
            .timing(Timing::Wan)
            .enable_failover()
            .failover_role(if is_home { FailoverRole::Primary } else { FailoverRole::Secondary })
            .build()
            .expect("a whole configuration");
        let members = Configuration::of_voters(ids.clone());
        let builder = with_initial_members(Node::builder(config), ClusterId(7), members);
        nodes.push(builder.start().await.expect("it starts"));
    }
    nodes
}

/// Counts in the shared state until the role shall end. No write may fail.
async fn count(primary: Arc<Lock>, counted: Arc<AtomicU64>) -> Result<(), BoxError> {
    let state = primary.state().within(PATIENCE);
    let mut ends = std::pin::pin!(primary.ends());
    loop {
        tokio::select! {
            biased;
            () = &mut ends => return Ok(()),
            () = tokio::task::yield_now() => {}
        }
        let last = state.get("count").await.expect("a read succeeds");
        let last = last.map_or(0, |item| {
            let text = std::str::from_utf8(&item.value).expect("it is text");
            text.parse::<u64>().expect("it is a number")
        });
        state.set("count", (last + 1).to_string()).await.expect("a write succeeds");
        counted.fetch_add(1, SeqCst);
    }
}

async fn until(node: &Node, is_met: impl Fn(&FailoverStatus) -> bool) {
    let wait = async {
        while !node.failover().status().await.is_ok_and(|status| is_met(&status)) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.expect("the condition is met");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_switchovers_under_load_lose_no_write() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let nodes = start(directory.path()).await;
    let counted = Arc::new(AtomicU64::new(0));
    let programs: Vec<_> = nodes
        .iter()
        .map(|node| {
            let failover = node.failover();
            let counted = counted.clone();
            tokio::spawn(async move {
                failover.try_run(|primary| count(primary, counted.clone())).await
            })
        })
        .collect();
    let mut gaps = Vec::new();
    for round in 0..12 {
        until(&nodes[0], |status| {
            status.primary_node.is_some() && status.secondary_nodes.len() == 2
        })
        .await;
        let before = counted.load(SeqCst);
        let change = nodes[round % 3].failover().switch_over(None).await.expect("the role moves");
        gaps.push(change.without_primary_ms);
        until(&nodes[0], |_| counted.load(SeqCst) > before + 5).await;
    }
    println!("{} writes; milliseconds without a primary: {gaps:?}", counted.load(SeqCst));

    // A node that stops gives the role to another one.
    let mut last = None;
    for node in &nodes {
        if node.failover().status().await.expect("it runs").is_primary {
            last = Some(node);
        }
    }
    let last = last.expect("a node is primary");
    last.stop();
    last.stopped().await;
    let before = counted.load(SeqCst);
    let other = nodes.iter().find(|node| node.id() != last.id()).expect("two nodes run");
    until(other, |_| counted.load(SeqCst) > before).await;
    for node in &nodes {
        node.failover().stop().await;
    }
    for program in programs {
        program.await.expect("no write failed").expect("failover is on");
    }
    let item = other.state().within(PATIENCE).get("count").await.expect("a read succeeds");
    let count = item.expect("there is a count").value;
    assert_eq!(count, counted.load(SeqCst).to_string().as_bytes(), "a write was lost");
    for node in &nodes {
        node.stop();
        node.stopped().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_is_off_until_it_is_enabled() {
    let (node, _) = crate::locks::start().await;
    let error = node.failover().primary().await.expect_err("failover is off");
    assert!(matches!(&error, Unanswered::Refused(text) if text.contains("failover.enabled")));
}

#[tokio::test]
async fn an_embedded_node_refuses_a_command_that_it_would_not_run() {
    let config = local("a").enable_failover().option("failover.command", r#""a b" "c""#);
    let config = config.build().expect("it is valid");
    assert_eq!(config.failover.command, Some(r#""a b" "c""#.to_owned().into()));
    let error = Node::builder(config).start().await.expect_err("only quorated runs it");
    assert!(error.to_string().contains("Failover::try_run"), "{error}");
}
