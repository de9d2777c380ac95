//! Gossip membership of real processes over an unreliable network: loss, partitions, moved nodes.
//!
//! The simulator checks detection times and long periods of loss, with an exact clock.

mod duplicate_id;
mod keyring;
mod network;

use std::collections::BTreeMap;

use quorate_tests::{
    Client, Cluster, ClusterOptions, DatagramFaults, PATIENCE, free_port, wait_until,
};
use serde_json::Value;

use crate::common::{exit_of, prepared, ready_cluster, sigterm};

const NODES: usize = 7;

/// Seven nodes behind a network. Returns when all nodes see each other.
fn seven_nodes(seed: u64) -> Cluster {
    let options = ClusterOptions { network: Some(seed), ..ClusterOptions::of(NODES) };
    let (cluster, _) = ready_cluster(options.with_flags(&["--max-voters", "7"]));
    let all: Vec<usize> = (0..NODES).collect();
    until(&cluster, || sees_all(&cluster, &all));
    cluster
}

/// The member list of a node, by node id.
fn view(client: &Client) -> Option<BTreeMap<String, Value>> {
    let (_, body) = client.call("GET", "/v1/members", None)?;
    let members = body["members"].as_array()?;
    let member = |member: &Value| Some((member["node_id"].as_str()?.to_owned(), member.clone()));
    members.iter().map(member).collect()
}

/// Whether all `nodes` see each other as alive.
fn sees_all(cluster: &Cluster, nodes: &[usize]) -> Option<()> {
    let all = nodes.iter().all(|node| {
        let view = view(&cluster.client(*node)).unwrap_or_default();
        let alive = |id: &str| view.get(id).is_some_and(is_well);
        nodes.iter().all(|other| alive(cluster.id(*other)))
    });
    all.then_some(())
}

fn is_well(member: &Value) -> bool {
    member["gossip"]["state"] == "alive" && member["state"] != "UNREACHABLE"
}

/// Waits for `condition`. A failure shows the member states on each node.
fn until(cluster: &Cluster, condition: impl FnMut() -> Option<()>) {
    wait_until(PATIENCE, condition).unwrap_or_else(|| panic!("{}", views(cluster)));
}

/// The member states on each node, for the message of a failed test.
fn views(cluster: &Cluster) -> String {
    let mut text = String::new();
    for node in cluster.running() {
        let view = view(&cluster.client(node)).unwrap_or_default();
        text.push_str(&format!("{}:", cluster.id(node)));
        for (id, member) in view {
            text.push_str(&format!(" {id}={}/{}", member["state"], member["gossip"]["state"]));
        }
        text.push('\n');
    }
    text
}

/// How often a node has declared a member dead.
fn deaths(cluster: &Cluster) -> f64 {
    sum(cluster, "quorate_membership_changes_total", "state=\"dead\"")
}

/// How often a process has noticed that it was paused. A paused node may rightly be declared dead.
fn stalls(cluster: &Cluster) -> f64 {
    sum(cluster, "quorate_membership_events_total", "what=\"stalls\"")
}

fn sum(cluster: &Cluster, metric: &str, label: &str) -> f64 {
    let count = |node| cluster.client(node).metric(metric, label).expect("the metric exists");
    cluster.running().into_iter().map(count).sum()
}

#[test]
fn a_healed_partition_becomes_one_cluster_again() {
    let cluster = seven_nodes(2);
    let ids: Vec<&str> = (0..NODES).map(|node| cluster.id(node)).collect();
    cluster.network().split(&[&ids[..3], &ids[3..]]);
    let apart = || {
        let parted = |node: usize| {
            let view = view(&cluster.client(node)).unwrap_or_default();
            let far = if node < 3 { 3..NODES } else { 0..3 };
            far.into_iter().all(|other| {
                view.get(ids[other]).is_some_and(|member| {
                    member["gossip"]["state"] == "dead" && member["state"] == "UNREACHABLE"
                })
            })
        };
        (0..NODES).all(parted).then_some(())
    };
    until(&cluster, apart);
    cluster.network().heal();
    let all: Vec<usize> = (0..NODES).collect();
    until(&cluster, || sees_all(&cluster, &all));
}

#[test]
fn a_node_that_restarts_at_another_port_is_found() {
    let mut cluster = seven_nodes(3);
    for (node, closes) in [(2, true), (4, false)] {
        cluster.kill(node);
        let old = cluster.move_node(node).expect("a port is free");
        if closes {
            // The old address refuses connections, as on a running machine.
            cluster.network().close(old.parse().expect("an address"));
        }
        cluster.start_node(node).expect("the process starts");
        let there = cluster.cluster_address(node).to_owned();
        let client = cluster.client(node);
        wait_until(PATIENCE, || client.probe("/livez").then_some(())).expect("the process starts");
        let found = |other: usize| {
            let view = view(&cluster.client(other)).unwrap_or_default();
            let port = there.rsplit_once(':').map(|(_, port)| port.to_owned());
            view.get(cluster.id(node))
                .is_some_and(|member| is_well(member) && Some(member["port"].to_string()) == port)
        };
        let all = || (0..NODES).filter(|other| *other != node).all(found).then_some(());
        until(&cluster, all);
    }
}

/// Some networks block UDP.
#[test]
fn gossip_uses_tcp_when_udp_is_blocked() {
    let options = ClusterOptions { network: Some(4), ..ClusterOptions::default() };
    let mut cluster = prepared(options);
    cluster
        .network()
        .set_faults(DatagramFaults { loss_millionths: 1_000_000, ..DatagramFaults::default() });
    for node in 0..3 {
        cluster.start_node(node).expect("the process starts");
    }
    cluster.ready();
    until(&cluster, || sees_all(&cluster, &[0, 1, 2]));
    assert_eq!(cluster.network().traffic().carried, 0);
    // Failure detection works over TCP, too.
    cluster.kill(2);
    let gone = |node: usize| {
        let view = view(&cluster.client(node)).unwrap_or_default();
        view.get(cluster.id(2)).is_some_and(|member| member["gossip"]["state"] == "dead")
    };
    until(&cluster, || (gone(0) && gone(1)).then_some(()));
    until(&cluster, || sees_all(&cluster, &[0, 1]));
}

#[test]
fn a_restarted_node_rejoins_when_all_its_seeds_are_gone() {
    let mut cluster = Cluster::start(ClusterOptions::default()).expect("processes start");
    let ready = |cluster: &Cluster| {
        cluster.ready();
        let all = || sees_all(cluster, &[0, 1, 2]);
        until(cluster, all);
    };
    ready(&cluster);
    // Afterwards neither the seed lists nor the log contain the current addresses of these nodes.
    for node in [0, 1] {
        cluster.kill(node);
        cluster.move_node(node).expect("a port is free");
        cluster.start_node(node).expect("the process starts");
        ready(&cluster);
    }
    sigterm(&mut cluster, 2);
    exit_of(&mut cluster, 2);
    let unused_address = format!("127.0.0.1:{}", free_port());
    cluster.start_node_with(2, &["--seeds".into(), unused_address]).expect("the process starts");
    ready(&cluster);
}
mod removal;
