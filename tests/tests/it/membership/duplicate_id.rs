//! Two processes with one node id: a copied data directory, and a node restored on another machine.

use std::path::Path;
use std::{fs, io};

use quorate_tests::{Client, Cluster, ClusterOptions, now, wait_until};
use serde_json::Value;

use super::PATIENCE;

/// Copies a directory. Fails if the node renames a file during the copy, as it does for a new
/// segment.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if to.is_dir() {
        fs::remove_dir_all(to)?;
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let path = entry?.path();
        let target = to.join(path.file_name().expect("a file has a name"));
        if path.is_dir() {
            copy(&path, &target)?;
        } else {
            fs::copy(&path, target)?;
        }
    }
    Ok(())
}

/// The member `id` in the list of a node.
fn member(client: &Client, id: &str) -> Option<Value> {
    let (_, body) = client.call("GET", "/v1/members", None)?;
    body["members"].as_array()?.iter().find(|member| member["node_id"] == id).cloned()
}

fn boot(client: &Client) -> Option<u64> {
    client.call("GET", "/v1/status", None)?.1["boot_epoch"].as_u64()
}

/// Whether every node of `among` sees `id` as alive at `address` with the boot number `boot`.
fn is_there(among: &[Client], id: &str, address: &str, boot: u64) -> Option<()> {
    let port = address.rsplit_once(':').map(|(_, port)| port.to_owned());
    let good = |client: &Client| {
        let member = member(client, id).unwrap_or_default();
        let (state, gossip) = (&member["state"], &member["gossip"]);
        (*state == "ACTIVE" || *state == "LEADER")
            && gossip["state"] == "alive"
            && gossip["boot_epoch"] == boot
            && Some(member["port"].to_string()) == port
    };
    among.iter().all(good).then_some(())
}

#[test]
fn a_copied_data_directory_starts_only_after_its_original_has_stopped() {
    // Long timeouts: a node that is silent for a few pings counts as gone, and then the copy may
    // start.
    let mut cluster =
        Cluster::start(ClusterOptions::with_long_timeouts()).expect("processes start");
    let leader = cluster.wait_ready(PATIENCE).unwrap_or_else(|| panic!("{}", cluster.logs()));
    let node = (leader + 1) % 3;
    let id = cluster.id(node).to_owned();
    let original = cluster.client(node);
    let others: Vec<Client> =
        (0..3).filter(|other| *other != node).map(|other| cluster.client(other)).collect();
    let first = boot(&original).expect("the API reports it");
    let here = cluster.cluster_address(node).to_owned();
    let seen = wait_until(PATIENCE, || is_there(&others, &id, &here, first));
    assert!(seen.is_some(), "{}", cluster.logs());

    let mut duplicate =
        Cluster::prepare(ClusterOptions::with_long_timeouts()).expect("free ports and directories");
    let (from, to) = (cluster.data_dir(node), duplicate.data_dir(node));
    let copied = wait_until(PATIENCE, || copy(from, to).ok());
    assert!(copied.is_some(), "no copy is complete");
    let seeds = [0, 1, 2].map(|node| cluster.cluster_address(node)).join(",");
    let flags = ["--seeds".to_owned(), seeds];
    for _ in 0..2 {
        duplicate.start_node_with(node, &flags).expect("the process starts");
        let status = duplicate.daemon(node).expect("the node was started").wait_exit(PATIENCE);
        let status = status.unwrap_or_else(|| panic!("it runs on\n{}", duplicate.log(node)));
        assert_eq!(status.code(), Some(67), "{}", duplicate.log(node));
        // The original keeps running.
        assert!(
            cluster.daemon(node).expect("the process runs").is_running(),
            "{}",
            cluster.log(node)
        );
        let ready = wait_until(PATIENCE, || original.probe("/readyz").then_some(()));
        assert!(ready.is_some(), "{}", cluster.log(node));
        original.put_with_retry("k", "v");
        let seen = wait_until(PATIENCE, || is_there(&others, &id, &here, first));
        assert!(seen.is_some(), "{}", cluster.logs());
    }

    // After the original has stopped, the copy may take its place.
    cluster.kill(node);
    duplicate.start_node_with(node, &flags).expect("the process starts");
    let copied = duplicate.client(node);
    let second = wait_until(PATIENCE, || boot(&copied)).expect("the process starts");
    let up = now();
    assert!(second > first + 1, "the copy has a higher boot number");
    let there = duplicate.cluster_address(node).to_owned();
    // The copy lacks entries that it had acknowledged, which its peers remember. So the node
    // restarts and joins as after the loss of its disk.
    let seen = wait_until(PATIENCE, || is_there(&others, &id, &there, boot(&copied)?));
    assert!(seen.is_some(), "{}\n{}", cluster.logs(), duplicate.log(node));
    println!("accepted {:?} after its start", now() - up);
    assert!(
        wait_until(PATIENCE, || copied.put("k", "w").ok()).is_some(),
        "{}",
        duplicate.log(node)
    );

    // Now the original is the duplicate.
    cluster.start_node(node).expect("the process starts");
    let status = cluster.daemon(node).expect("the node was started").wait_exit(PATIENCE);
    let status = status.unwrap_or_else(|| panic!("it runs on\n{}", cluster.log(node)));
    assert_eq!(status.code(), Some(67), "{}", cluster.log(node));
    let ready = wait_until(PATIENCE, || copied.probe("/readyz").then_some(()));
    assert!(ready.is_some(), "{}", duplicate.log(node));
}
