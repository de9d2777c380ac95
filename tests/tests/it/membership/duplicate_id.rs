//! Two processes with one node id: a copied data directory, and a node restored on another machine.

use quorate_tests::{Client, ClusterOptions, wait_until};
use serde_json::json;

use super::PATIENCE;
use crate::common::{copy, exit_of, member, prepared, ready_cluster};

fn boot(client: &Client) -> Option<u64> {
    client.call("GET", "/v1/status", None)?.1["boot_epoch"].as_u64()
}

/// Whether every node of `among` sees `id` as alive at `address` with the boot number `boot`.
fn is_there(among: &[Client], id: &str, address: &str, boot: u64) -> Option<()> {
    let port = address.rsplit_once(':').map(|(_, port)| port.to_owned());
    let good = |client: &Client| {
        let member = member(client, id).unwrap_or_default();
        let state = &member["state"];
        let gossip = &member["gossip"];
        (*state == "ACTIVE" || *state == "LEADER")
            && gossip["state"] == "alive"
            && gossip["boot_epoch"] == boot
            && Some(member["port"].to_string()) == port
    };
    among.iter().all(good).then_some(())
}

#[test]
fn a_copied_data_directory_starts_only_after_its_original_has_stopped() {
    let (mut cluster, leader) = ready_cluster(ClusterOptions::default());
    let node = (leader + 1) % 3;
    let id = cluster.id(node).to_owned();
    let original = cluster.client(node);
    let others: Vec<Client> =
        (0..3).filter(|other| *other != node).map(|other| cluster.client(other)).collect();
    let first = boot(&original).expect("the API reports it");
    let here = cluster.cluster_address(node).to_owned();
    cluster.until(|| is_there(&others, &id, &here, first));

    let mut duplicate = prepared(ClusterOptions::default());
    let from = cluster.data_dir(node);
    let to = duplicate.data_dir(node);
    let copied = wait_until(PATIENCE, || copy(from, to).ok());
    assert!(copied.is_some(), "no copy is complete");
    let seeds = [0, 1, 2].map(|node| cluster.cluster_address(node)).join(",");
    let flags = ["--seeds".to_owned(), seeds];
    for _ in 0..2 {
        duplicate.start_node_with(node, &flags).expect("the process starts");
        let status = exit_of(&mut duplicate, node);
        assert_eq!(status.code(), Some(67), "{}", duplicate.log(node));
        // The original keeps running.
        assert!(
            cluster.daemon(node).expect("the process runs").is_running(),
            "{}",
            cluster.log(node)
        );
        cluster.until(|| original.probe("/readyz").then_some(()));
        original.put_with_retry("k", "v");
        cluster.until(|| is_there(&others, &id, &here, first));
    }

    // After the original has stopped, the copy may take its place. The original is no longer among its seeds: an
    // announce to it would race with the peers' refusal below, and could stop the copy instead.
    cluster.kill(node);
    let seeds = [1, 2].map(|step| cluster.cluster_address((node + step) % 3)).join(",");
    let flags = ["--seeds".to_owned(), seeds];
    duplicate.start_node_with(node, &flags).expect("the process starts");
    let copied = duplicate.client(node);
    let second = wait_until(PATIENCE, || boot(&copied)).expect("the process starts");
    assert!(second > first + 1, "the copy has a higher boot number");
    let there = duplicate.cluster_address(node).to_owned();
    // The copy lacks entries that it had acknowledged, which its peers remember. So the node
    // restarts and joins as after the loss of its disk.
    let has_restarted = || duplicate.log(node).contains("restarting, to join").then_some(());
    assert!(wait_until(PATIENCE, has_restarted).is_some(), "{}", duplicate.log(node));
    let seen = wait_until(PATIENCE, || is_there(&others, &id, &there, boot(&copied)?));
    assert!(seen.is_some(), "{}\n{}", cluster.logs(), duplicate.log(node));
    duplicate.until(|| copied.put("k", "w").ok());

    // Now the original is the duplicate.
    cluster.start_node(node).expect("the process starts");
    let status = cluster.daemon(node).expect("the process runs").wait_exit(PATIENCE);
    let code = status.and_then(|status| status.code());
    assert_eq!(code, Some(67), "{}\n--- the copy ---\n{}", cluster.logs(), duplicate.log(node));
    duplicate.until(|| copied.probe("/readyz").then_some(()));
}

/// A new process could find a pipe empty, and start without its `api.token`, for example.
#[test]
fn a_node_exits_instead_of_restarting_if_its_configuration_is_no_regular_file() {
    let (mut cluster, leader) = ready_cluster(ClusterOptions::default());
    let node = (leader + 1) % 3;
    let old = tempfile::tempdir().expect("a directory");
    assert!(wait_until(PATIENCE, || copy(cluster.data_dir(node), old.path()).ok()).is_some());
    let strong = json!({ "value": "v" });
    let write = || cluster.client(leader).call("PUT", "/v1/kv/k?consistency=strong", Some(&strong));
    cluster.until(|| write().filter(|(status, _)| *status == 200));

    cluster.kill(node);
    copy(old.path(), cluster.data_dir(node)).expect("the node has stopped");
    let flags = ["--config", "/dev/null"].map(str::to_owned);
    cluster.start_node_with(node, &flags).expect("the process starts");
    assert_eq!(exit_of(&mut cluster, node).code(), Some(70), "{}", cluster.log(node));
    assert!(cluster.log(node).contains("cannot read --config a second time"));
}
