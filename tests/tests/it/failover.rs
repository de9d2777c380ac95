//! Failover of real processes.

use quorate_tests::{Cluster, ClusterOptions, PATIENCE, wait_until};
use serde_json::{Value, json};

use crate::common::{ctl, ready_cluster, sigterm, transfer};

fn start() -> Cluster {
    let options = ClusterOptions::default().with_flags(&["--enable", "failover"]);
    Cluster::start(options).expect("processes start")
}

fn status(cluster: &Cluster, node: usize) -> Option<Value> {
    cluster.client(node).call("GET", "/v1/failover", None).map(|(_, status)| status)
}

/// Waits until another node than `old` is primary, and two others can take over if `is_whole`.
fn wait_primary(cluster: &Cluster, old: Option<usize>, is_whole: bool) -> usize {
    let found = wait_until(PATIENCE, || {
        let mut others = (0..3).filter(|node| Some(*node) != old);
        let primary = others.find(|node| cluster.client(*node).probe("/primary"))?;
        let ready = status(cluster, primary)?["secondary_nodes"].as_array()?.len();
        (!is_whole || ready == 2).then_some(primary)
    });
    found.unwrap_or_else(|| panic!("no node became primary\n{}", cluster.logs()))
}

#[test]
fn a_killed_or_stopped_primary_is_replaced() {
    let mut cluster = start();
    let killed = wait_primary(&cluster, None, true);
    cluster.kill(killed);
    wait_primary(&cluster, Some(killed), false);
    cluster.start_node(killed).expect("the node restarts");

    let stopped = wait_primary(&cluster, None, true);
    let daemon = cluster.daemon(stopped).expect("it runs");
    daemon.signal("STOP").expect("it runs");
    wait_primary(&cluster, Some(stopped), false);
    cluster.daemon(stopped).expect("it runs").signal("CONT").expect("it runs");
    assert!(!cluster.client(stopped).probe("/primary"), "two primaries\n{}", cluster.logs());
}

#[test]
fn a_change_of_the_leader_alone_moves_nothing() {
    let mut cluster = start();
    let primary = wait_primary(&cluster, None, true);
    let epoch = || status(&cluster, primary).map(|status| status["epoch"].clone());
    let before = epoch();
    for target in [0, 1, 2, (primary + 1) % 3] {
        transfer(&cluster, &cluster.client(target), target);
        assert_eq!(epoch(), before);
    }
    cluster.kill((primary + 1) % 3);
    let written = cluster.client(primary).put_with_retry("k", "under another leader");
    assert!(written > 0);
    let status = status(&cluster, primary).expect("it answers");
    assert_eq!(
        (&status["epoch"], &status["is_primary"]),
        (&before.expect("an epoch"), &json!(true))
    );
}

#[test]
fn the_metrics_of_a_draining_node_do_not_call_it_the_primary() {
    let file = "[failover]\nenabled = true\n[api]\ndrain_grace = '10m'\n";
    let options = ClusterOptions { file: Some(file.into()), ..ClusterOptions::of(1) };
    let (mut cluster, _) = ready_cluster(options);
    let client = cluster.client(0);
    let shows = |sample: &str| {
        let (_, page) = client.call("GET", "/metrics", None)?;
        page.as_str()?.lines().any(|line| line == sample).then_some(())
    };
    cluster.until(|| shows("quorate_failover_is_primary 1"));
    sigterm(&mut cluster, 0);
    cluster.until(|| shows("quorate_failover_is_primary 0"));
}

#[test]
fn only_a_pause_with_the_flag_suspends_recoveries() {
    let (cluster, _) = ready_cluster(ClusterOptions::of(1).with_flags(&["--enable", "failover"]));
    for (command, are_paused) in [
        ("pause", false),
        ("pause --recoveries", true),
        ("pause", true),
        ("resume", false),
        ("pause", false),
    ] {
        let line = format!("--api {} {command}", cluster.api_address(0));
        let (code, text) = ctl(&line.split(' ').collect::<Vec<_>>());
        assert_eq!((code, text.contains("recoveries are paused")), (0, are_paused), "{text}");
    }
}
