//! A majority that has lost an acknowledged write, and the node that returns with its only copy.

use quorate_tests::ClusterOptions;

use crate::common::{copy, ctl_at, ready_cluster};

#[test]
fn every_node_tells_the_operator_to_keep_the_only_copy_of_a_write() {
    // With little memory, a leader compacts its log early.
    let options =
        ClusterOptions::default().with_preset("lan").with_flags(&["--max-memory", "64MiB"]);
    let (mut cluster, keeper) = ready_cluster(options);
    let [restored, lagging] = [1, 2].map(|offset| (keeper + offset) % 3);
    let has = |cluster: &quorate_tests::Cluster, node, value: &str| {
        let read = || cluster.client(node).call("GET", "/v1/kv/order?consistency=local", None);
        cluster.until(|| read().filter(|(_, body)| body["value"] == value));
    };
    cluster.client(keeper).put_with_retry("order", "open");
    has(&cluster, restored, "open");
    has(&cluster, lagging, "open");
    cluster.kill(lagging);
    cluster.kill(restored);
    let old_copy = tempfile::tempdir().expect("a directory");
    copy(cluster.data_dir(restored), old_copy.path()).expect("room for a copy");
    cluster.start_node(restored).expect("the process starts");
    cluster.client(keeper).put_with_retry("order", "paid");
    // With the next entry, the disk learns that this one is committed.
    cluster.client(keeper).put_with_retry("other", "");
    cluster.kill(keeper);
    cluster.kill(restored);

    copy(old_copy.path(), cluster.data_dir(restored)).expect("room for a copy");
    for node in [restored, lagging] {
        cluster.start_node(node).expect("the process starts");
    }
    cluster.client(lagging).put_with_retry("order", "cancelled");
    cluster.start_node(keeper).expect("the process starts");

    let advice = format!("Stop {} and keep its data directory", cluster.id(keeper));
    for node in [keeper, lagging] {
        let status = || ctl_at(cluster.api_address(node), "status").1;
        let said = cluster.until(|| Some(status()).filter(|said| said.contains(&advice)));
        assert!(said.starts_with("DOWN") && !said.contains("lacks committed"), "{said}");
    }
    has(&cluster, keeper, "paid");

    // The leader compacts its log, so it could only send a snapshot, which doesn't show where the logs differ.
    cluster.kill(keeper);
    for _ in 0..20 {
        cluster.client(lagging).put_with_retry("large", &"x".repeat(250_000));
    }
    cluster.start_node(keeper).expect("the process starts");
    let refusals = || cluster.client(keeper).metric("quorate_distrusted_total", "");
    cluster.until(|| refusals().filter(|count| *count > 0.0));
    assert!(ctl_at(cluster.api_address(keeper), "status").1.contains(&advice));
    has(&cluster, keeper, "paid");
}
