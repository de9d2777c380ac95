//! The commands that apply to a single node.

use quorate_tests::{Cluster, ClusterOptions, PATIENCE};
use serde_json::json;

use super::foreign_responses::server;
use crate::common::{ctl_at, ctl_command, ctl_json, ctl_ok, ready_cluster, single_node};

#[test]
fn no_other_node_stands_in() {
    let api = server(|_| ("200 OK".to_owned(), json!({"meta": {"node": "a1"}}).to_string()));
    for line in ["node", "merged", "keyring use 16ce0e25", "rolled-back discard 3-118"] {
        assert_eq!(ctl_json(&api, line)["meta"]["node"], "a1");
        assert_eq!(ctl_at(&format!("{api},{api}"), line).0, 64, "{line}");
    }
}

#[test]
fn a_node_shows_its_state_hash() {
    let cluster = single_node();
    cluster.until(|| {
        let (_, status) = cluster.client(0).call("GET", "/v1/status", None)?;
        let table = ctl_ok(cluster.api_address(0), "node");
        assert!(!table.contains('-'), "a field is missing: {table}");
        table.contains(status["state_hash"].as_str()?).then_some(())
    });
}

#[test]
fn a_master_shows_the_lag_of_the_others() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "[replication]\nmode = 'multi_master'\n").unwrap();
    let flags = ["--config", file.path().to_str().unwrap()];
    let (cluster, _) = ready_cluster(ClusterOptions::of(2).with_flags(&flags));
    let table = "NAME  REACHABLE  LAG\nn2    yes        0\n";
    cluster.until(|| (ctl_ok(cluster.api_address(0), "merged") == table).then_some(()));
}

#[test]
fn an_operator_rotates_a_gossip_key() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "0123".repeat(16)).unwrap();
    let flags = ["--keyring-file", file.path().to_str().unwrap()];
    let (cluster, _) = ready_cluster(ClusterOptions::of(1).with_flags(&flags));
    let api = cluster.api_address(0);
    let key = format!("{}\n", "4567".repeat(16));
    let installed = ctl_command(api, "keyring install", key.as_bytes()).output().unwrap();
    assert!(installed.status.success(), "{installed:?}");
    let keyring = ctl_json(api, "keyring");
    let [old, new] = [0, 1].map(|index| keyring["keys"][index]["id"].as_str().unwrap());
    ctl_ok(api, &format!("keyring use {new}"));
    ctl_ok(api, &format!("keyring remove {old}"));
    assert_eq!(
        ctl_ok(api, "keyring plain accepted"),
        format!("ID        IN USE\n{new}  yes\nunencrypted gossip is accepted\n")
    );
}

/// A cluster with a node whose write of `value` to the key `lost` was rolled back, that node, and the batch.
fn with_rolled_back_write(value: &str) -> (Cluster, usize, String) {
    let (mut cluster, _) =
        ready_cluster(ClusterOptions { network: Some(1), ..ClusterOptions::default() });
    let body = json!({"value": value, "consistency": "eventual"});
    // On a busy machine, the isolated leader may step down before the write.
    let old = cluster.until(|| {
        cluster.network().heal();
        let leader = cluster.wait_ready(PATIENCE)?;
        let others = [1, 2].map(|step| cluster.id((leader + step) % 3));
        cluster.network().split(&[&[cluster.id(leader)], &others]);
        let (status, _) = cluster.client(leader).call("PUT", "/v1/kv/lost", Some(&body))?;
        (status == 200).then_some(leader)
    });
    cluster.kill(old);
    cluster.client((old + 1) % 3).put_with_retry("k", "v");
    cluster.network().heal();
    cluster.start_node(old).expect("it restarts");
    cluster.ready();
    let batch = cluster.until(|| {
        let table = ctl_ok(cluster.api_address(old), "rolled-back");
        Some(table.lines().nth(1)?.split_once(' ')?.0.to_owned())
    });
    (cluster, old, batch)
}

#[test]
fn an_operator_inspects_and_resubmits_rolled_back_writes() {
    let value = "v".repeat(70_000);
    let (cluster, node, batch) = with_rolled_back_write(&value);
    let api = cluster.api_address(node);
    assert!(
        ctl_ok(api, &format!("rolled-back show {batch}"))
            .contains(&format!("set    lost  {value}\n"))
    );
    assert_eq!(
        ctl_ok(api, &format!("rolled-back resubmit {batch}")),
        "1 written, 0 already present, 0 in doubt\n"
    );
    assert!(cluster.client(node).get_with_retry("lost").unwrap().value == value);
}

#[test]
fn an_operator_discards_rolled_back_writes() {
    let (cluster, node, batch) = with_rolled_back_write("v");
    let api = cluster.api_address(node);
    ctl_ok(api, &format!("rolled-back discard {batch}"));
    assert_eq!(ctl_at(api, &format!("rolled-back show {batch}")).0, 1);
    assert_eq!(cluster.client(node).get_with_retry("lost"), None);
}
