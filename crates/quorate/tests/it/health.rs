//! The health that a node publishes.

use std::time::Duration;

use quorate::Node;
use quorate::status::HealthDigest;
use quorate_health::{Check, ComponentType, Finding, HealthStatus};

/// Waits until the node publishes `expected`.
async fn publishes(node: &Node, expected: HealthDigest) {
    let wait = async {
        while node.status().neighbours[node.id()].tags.health != expected {
            tokio::task::yield_now().await;
        }
    };
    let is_published = tokio::time::timeout(Duration::from_secs(60), wait).await.is_ok();
    assert!(is_published, "the node does not publish {expected:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_worse_of_the_checks_and_the_programs_report_is_published() {
    let (node, _) = crate::locks::start().await;
    let (database, is_up) = tokio::sync::watch::channel(true);
    let check = Check::from_fn("db", ComponentType::Database, move || {
        std::future::ready(if *is_up.borrow() { Ok(()) } else { Err("it is down") })
    });
    node.health().add(check.critical().every(Duration::from_millis(100)));
    // The status lags, so each step expects a value that differs from the one before.
    publishes(&node, HealthDigest::Healthy).await;
    node.cluster().report_health(HealthDigest::Degraded).await;
    publishes(&node, HealthDigest::Degraded).await;
    database.send_replace(false);
    publishes(&node, HealthDigest::Unhealthy).await;
    database.send_replace(true);
    publishes(&node, HealthDigest::Degraded).await;
    node.cluster().report_health(HealthDigest::Healthy).await;
    publishes(&node, HealthDigest::Healthy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_without_a_result_shows_in_the_health_summary() {
    let (node, _) = crate::locks::start().await;
    let check = |name| {
        Check::from_fn(name, ComponentType::Service, || async {
            Finding::new(HealthStatus::Unknown, "no curl")
        })
    };
    node.health().add(check("cache"));
    publishes(&node, HealthDigest::Degraded).await;
    node.health().add(check("db").critical());
    publishes(&node, HealthDigest::Unhealthy).await;
    assert!(node.cluster().verdict().await.title.ends_with("so the service is down"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_is_registered_only_while_its_critical_checks_pass() {
    let (node, state) = crate::locks::start().await;
    let (database, is_up) = tokio::sync::watch::channel(true);
    let check = Check::from_fn("db", ComponentType::Database, move || {
        std::future::ready(if *is_up.borrow() { Ok(()) } else { Err("it is down") })
    });
    node.health().add(check.critical().every(Duration::from_millis(100)));
    let instances = state.collection::<u32>("service/");
    let mut mirror = instances.mirror();
    tokio::spawn(instances.register("a", &1));
    for is_up in [true, false, true] {
        database.send_replace(is_up);
        while mirror.get("a").await.expect("a listing").is_some() != is_up {
            let changed = tokio::time::timeout(Duration::from_secs(60), mirror.changed()).await;
            changed.expect("the registration follows the check").expect("the node runs");
        }
    }
}

#[tokio::test]
async fn in_a_table_exit_code_1_is_a_failure_unless_nagios_codes_are_requested() {
    let directory = tempfile::tempdir().unwrap();
    let checks = "plain={ exec = 'exit 1', critical = true, timeout = 60 }\n\
                  nagios={ exec = 'exit 1', critical = true, timeout = 60, nagios = true }";
    let config = crate::common::local("a").data_dir(directory.path()).enable_state();
    let node = Node::builder(config.flag("check", checks).build().unwrap()).start().await.unwrap();
    let health = node.health();
    health.recheck().await;
    let found = ["plain", "nagios"].map(|name| health.component(name).unwrap().latest);
    assert_eq!(found, [HealthStatus::Unhealthy, HealthStatus::Degraded]);
    node.shutdown().await;
}
