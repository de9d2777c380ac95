//! An upgrade under load from an earlier release. `QUORATE_OLDER` is the path of its `quorated`, and
//! `QUORATE_OLDER_FORMAT` the newest format that it reads.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_tests::{
    Cluster, ClusterOptions, Load, PATIENCE, etcd, kubernetes, now, postgres, skip, start_postgres,
    wait_until,
};
use serde_json::json;

use super::backends::connected;
use super::store_options::{failover, settled};
use crate::common::{ctl, exit_of, finish, prepared, sigterm, transfer};
use crate::ttl::{HOUR_MS, hours_left, put_for_hours};
use crate::zones::{start_in_zone, wait_for_voters_in};

/// The files of a stopped node, with their contents.
fn journal(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = fs::read_dir(directory).expect("it is there").flatten().map(|file| file.path());
    let files = files.filter(|path| path.is_file());
    files.map(|path| (path.clone(), fs::read(path).expect("it can be read"))).collect()
}

fn format(cluster: &Cluster, node: usize) -> Option<u64> {
    cluster.client(node).call("GET", "/v1/status", None)?.1["format"].as_u64()
}

fn older() -> Option<PathBuf> {
    let path = std::env::var_os("QUORATE_OLDER").map(PathBuf::from);
    if path.is_none() {
        skip("older", "QUORATE_OLDER names no quorated of an earlier release");
    }
    path
}

fn older_format() -> u32 {
    let format = std::env::var("QUORATE_OLDER_FORMAT").ok().and_then(|text| text.parse().ok());
    format.expect("QUORATE_OLDER_FORMAT is the newest format that QUORATE_OLDER reads")
}

/// Stops a node with SIGTERM, and waits for its end.
fn stop(cluster: &mut Cluster, node: usize) {
    sigterm(cluster, node);
    exit_of(cluster, node);
    cluster.kill(node);
}

#[test]
fn a_cluster_is_upgraded_under_load_and_goes_back_only_to_a_release_that_reads_its_data() {
    let Some(older) = older() else { return };
    let reads_format_4 = older_format() >= 4;
    let mut cluster = prepared(ClusterOptions::default());
    cluster.install(Some(older.clone()));
    cluster.start_node(0).expect("the process starts");
    cluster.start_node(1).expect("the process starts");
    cluster.install(None);
    cluster.start_node(2).expect("the process starts");

    cluster.ready();
    let clients: Vec<_> = (0..3).map(|node| cluster.client(node)).collect();
    let load = Load::start(&clients, 4, 7);
    let goes_on = || {
        let since = now();
        let written = wait_until(PATIENCE, || load.first_write_after(since));
        assert!(written.is_some(), "writes are no longer acknowledged");
    };
    for node in 0..2 {
        goes_on();
        assert!(
            reads_format_4 || format(&cluster, 2) < Some(4),
            "node {node} does not read format 4"
        );
        stop(&mut cluster, node);
        cluster.start_node(node).expect("the node restarts");
        cluster.ready();
    }
    let all = || (0..3).all(|node| format(&cluster, node) == Some(4)).then_some(());
    cluster.until(all);
    goes_on();
    finish(load, &cluster.client(2));

    stop(&mut cluster, 0);
    let before = journal(cluster.data_dir(0));
    cluster.install(Some(older));
    cluster.start_node(0).expect("the process starts");
    if reads_format_4 {
        cluster.ready();
        cluster.client(0).put_with_retry("after", "the rollback");
        return;
    }
    let ended = cluster.daemon(0).and_then(|daemon| daemon.wait_exit(PATIENCE));
    let log = cluster.log(0);
    assert_eq!(ended.and_then(|status| status.code()), Some(65), "{log}");
    assert!(log.contains("which this release does not read"), "{log}");
    assert!(journal(cluster.data_dir(0)) == before, "the older release changed the data");
    cluster.kill(0);
    cluster.install(None);
    cluster.start_node(0).expect("the node restarts");
    cluster.ready();
}

#[test]
fn a_ttl_waits_for_the_last_upgrade_and_ends_the_way_back() {
    let Some(older) = older() else { return };
    let start = |cluster: &mut Cluster, node, is_older: bool| {
        cluster.install(is_older.then(|| older.clone()));
        cluster.start_node(node).expect("the process starts");
    };
    let mut cluster = prepared(ClusterOptions::default());
    for node in 0..3 {
        start(&mut cluster, node, node == 0);
    }
    cluster.ready();
    let client = cluster.client(2);
    let put =
        || client.call("PUT", "/v1/kv/k", Some(&json!({ "value": "new", "ttl_ms": HOUR_MS })));
    client.put_with_retry("k", "old");
    for leader in 0..3 {
        transfer(&cluster, &client, leader);
        let (status, problem) = put().expect("a response");
        assert_eq!((status, &problem["outcome"]), (503, &json!("failed")), "{problem}");
        assert!(problem["detail"].to_string().contains("upgrade, start or remove n1"), "{problem}");
        assert_eq!(hours_left(&client, "k"), None);
    }
    let refusal = refusal_of_ttl(cluster.cluster_address(0));
    assert!(refusal.contains("upgrade, start or remove n1"), "{refusal}");

    // Neither the refused writes nor the last upgrade prevent a rollback.
    for (node, is_older) in [(0, false), (1, true), (1, false)] {
        stop(&mut cluster, node);
        start(&mut cluster, node, is_older);
        cluster.ready();
        assert_eq!(cluster.client(node).get_with_retry("k").expect("it is kept").value, "old");
    }

    cluster.until(|| put().filter(|(status, _)| *status == 200));
    stop(&mut cluster, 0);
    start(&mut cluster, 0, true);
    assert!(!exit_of(&mut cluster, 0).success());
    assert!(cluster.log(0).contains("upgrade this node"), "{}", cluster.log(0));
    start(&mut cluster, 0, false);
    cluster.ready();
    assert_eq!(hours_left(&cluster.client(0), "k"), Some(1));

    let newcomer = cluster.add_node().expect("free ports");
    start(&mut cluster, newcomer, true);
    let add = ["--api", cluster.api_address(2), "add", cluster.id(newcomer)];
    cluster.until(|| ctl(&add).1.contains("runs an older release").then_some(()));
}

#[test]
fn deadlines_survive_an_upgrade_and_a_rollback() {
    let Some(older) = older() else { return };
    let options = ClusterOptions { binary: Some(older.clone()), ..ClusterOptions::default() };
    let mut cluster = Cluster::start(options).expect("the nodes start");
    cluster.ready();
    put_for_hours(&cluster.client(0), "before", 5);
    for (release, key) in [(None, "upgraded"), (Some(older), "rolled-back")] {
        cluster.install(release);
        for node in 0..3 {
            stop(&mut cluster, node);
            cluster.start_node(node).expect("the node restarts");
            cluster.ready();
            put_for_hours(&cluster.client(node), key, 7);
        }
    }
    let left = ["before", "upgraded", "rolled-back"].map(|key| hours_left(&cluster.client(0), key));
    assert_eq!(left, [Some(5), Some(7), Some(7)]);
}

#[test]
fn an_older_node_leads_among_nodes_with_zones_which_count_once_it_is_upgraded() {
    let Some(older) = older() else { return };
    let mut cluster = prepared(ClusterOptions::default());
    cluster.install(Some(older));
    cluster.start_node(0).expect("the process starts");
    cluster.install(None);
    start_in_zone(&mut cluster, 1, "eu");
    start_in_zone(&mut cluster, 2, "us");
    cluster.ready();
    transfer(&cluster, &cluster.client(1), 0);
    let new = cluster.add_node().expect("free ports");
    start_in_zone(&mut cluster, new, "ap");
    cluster.ready();
    cluster.client(new).put_with_retry("k", "v");
    wait_for_voters_in(&cluster, new, &["eu", "none", "us"]);
    let status = ["--api", cluster.api_address(new), "status"];
    cluster.until(|| ctl(&status).1.contains("Restart n1 with `cluster.zone`").then_some(()));

    stop(&mut cluster, 0);
    start_in_zone(&mut cluster, 0, "eu");
    wait_for_voters_in(&cluster, new, &["ap", "eu", "us"]);
    assert_eq!(cluster.client(0).get_with_retry("k").expect("it is kept").value, "v");
}

/// The error of a remote client that knows only the node at `address`.
#[tokio::main(flavor = "current_thread")]
async fn refusal_of_ttl(address: &str) -> String {
    let state = connected(&format!("quorate://{address}/test")).await.expect("the node runs");
    let written = state.within(PATIENCE).set_with_ttl("k", "new", PATIENCE).await;
    written.expect_err("the node is older").to_string()
}

#[test]
fn a_state_above_1_gib_opens_only_in_a_release_that_reads_format_5() {
    let Some(older) = older() else { return };
    let mut cluster = prepared(ClusterOptions::of(1));
    let cap = ["--max-state-size=2GiB".to_owned()];
    cluster.start_node_with(0, &cap).expect("the process starts");
    cluster.ready();
    let value = "v".repeat(1 << 20);
    for key in 0..1_024 {
        cluster.client(0).put_with_retry(&format!("k{key}"), &value);
    }
    stop(&mut cluster, 0);
    assert!(cluster.log(0).contains("the data directory has format 5"), "{}", cluster.log(0));

    let assert_opens = |cluster: &mut Cluster| {
        cluster.start_node_with(0, &cap).expect("the node restarts");
        cluster.ready();
        for key in ["k0", "k1023"] {
            assert!(cluster.client(0).get_with_retry(key).is_some_and(|item| item.value == value));
        }
    };
    cluster.install(Some(older));
    if older_format() >= 5 {
        assert_opens(&mut cluster);
    } else {
        cluster.start_node(0).expect("the process starts");
        let ended = cluster.daemon(0).and_then(|daemon| daemon.wait_exit(PATIENCE));
        let log = cluster.log(0);
        assert_eq!(ended.and_then(|status| status.code()), Some(65), "{log}");
        assert!(log.contains("5, which this release does not read"), "{log}");
    }
    cluster.kill(0);
    cluster.install(None);
    assert_opens(&mut cluster);
}

#[test]
fn two_releases_share_the_role_in_postgres() {
    let Some(mut server) = postgres() else { return };
    start_postgres(&mut server);
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
    roll_out_and_back(ClusterOptions::of(2), &url);
}

#[test]
fn two_releases_share_the_role_in_etcd() {
    let Some(server) = etcd() else { return };
    roll_out_and_back(ClusterOptions::of(2), &format!("etcd://127.0.0.1:{}", server.port));
}

#[test]
fn two_releases_share_the_role_in_kubernetes() {
    let Some(server) = kubernetes() else { return };
    let mut options = ClusterOptions::of(2);
    options.variables.push(("KUBECONFIG".into(), server.path("admin").display().to_string()));
    roll_out_and_back(options, "kubernetes://");
}

/// Replaces the primary again and again, so that each release takes over from the other after a stop and after a crash.
fn roll_out_and_back(options: ClusterOptions, store: &str) {
    let Some(older) = older() else { return };
    let flags = ["--store-url", store, "--store-for", "peers,failover"];
    let mut cluster = prepared(options.with_preset("lan").with_flags(&flags)).without_seeds();
    cluster.install(Some(older.clone()));
    for node in 0..2 {
        cluster.start_node(node).expect("the process starts");
    }
    let mut last_epoch = 0;
    for (is_crash, is_rollback) in
        [(false, false), (false, true), (true, false), (true, false), (false, true), (false, true)]
    {
        let old = settled(&cluster);
        let new = 1 - old;
        if is_crash {
            cluster.kill(old);
        } else {
            stop(&mut cluster, old);
        }
        cluster.until(|| cluster.client(new).probe("/primary").then_some(()));
        let epoch = cluster.until(|| failover(&cluster, new)?["epoch"].as_u64());
        assert!(epoch > std::mem::replace(&mut last_epoch, epoch));
        cluster.install(is_rollback.then(|| older.clone()));
        cluster.start_node(old).expect("the node restarts");
        // For longer than a lease, so the secondary must recognize the renewals of the other release.
        let are_both_primary =
            || [new, old, new].iter().all(|node| cluster.client(*node).probe("/primary"));
        let both = wait_until(Duration::from_secs(12), || are_both_primary().then_some(()));
        assert!(both.is_none(), "two primaries\n{}", cluster.logs());
    }
    settled(&cluster);
}
