//! The health that a node publishes.

use std::time::Duration;

use quorate::{HealthDigest, Node};
use quorate_health::{Check, ComponentType};

/// Waits until the node publishes `expected`.
async fn publishes(node: &Node, expected: HealthDigest) {
    let wait = async { while published(node).await != expected {} };
    let is_published = tokio::time::timeout(Duration::from_secs(60), wait).await.is_ok();
    assert!(is_published, "the node does not publish {expected:?}");
}

/// The published health, after the node has processed all earlier reports.
async fn published(node: &Node) -> HealthDigest {
    // The second write ends after the turn of the node's loop that served the first one.
    for _ in 0..2 {
        node.state().set("k", "v").await.expect("a cluster of one takes a write");
    }
    node.status().neighbours[node.id()].tags.health
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_worse_of_the_checks_and_the_programs_report_is_published() {
    let (node, _) = crate::locks::start().await;
    let (database, is_up) = tokio::sync::watch::channel(false);
    let check = Check::call("db", ComponentType::Database, move || {
        std::future::ready(if *is_up.borrow() { Ok(()) } else { Err("it is down") })
    });
    node.health().add(check.critical().every(Duration::from_millis(100)));
    publishes(&node, HealthDigest::Unhealthy).await;
    for reported in [HealthDigest::Healthy, HealthDigest::Degraded] {
        node.cluster().report_health(reported).await;
        assert_eq!(published(&node).await, HealthDigest::Unhealthy, "{reported:?}");
    }
    database.send_replace(true);
    publishes(&node, HealthDigest::Degraded).await;
    node.cluster().report_health(HealthDigest::Healthy).await;
    publishes(&node, HealthDigest::Healthy).await;
}
