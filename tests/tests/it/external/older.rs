//! An upgrade from the previous release, and the way back. `QUORATE_OLDER` is the path of its `quorated`.

use std::path::PathBuf;
use std::time::Duration;

use quorate_tests::{
    Cluster, ClusterOptions, Load, PATIENCE, etcd, kubernetes, now, postgres, skip, start_postgres,
    wait_until,
};
use serde_json::json;

use super::backends::connected;
use super::store_options::{failover, settled};
use crate::common::{exit_of, finish, prepared, sigterm};
use crate::ttl::{hours_left, put_for_hours};

fn older() -> Option<PathBuf> {
    let path = std::env::var_os("QUORATE_OLDER").map(PathBuf::from);
    if path.is_none() {
        skip("older", "QUORATE_OLDER names no quorated of an earlier release");
    }
    path
}

/// Stops a node with SIGTERM, and waits for its end.
fn stop(cluster: &mut Cluster, node: usize) {
    sigterm(cluster, node);
    exit_of(cluster, node);
    cluster.kill(node);
}

#[test]
fn a_cluster_is_upgraded_under_load_and_rolled_back() {
    let Some(older) = older() else { return };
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
        stop(&mut cluster, node);
        cluster.start_node(node).expect("the node restarts");
        cluster.ready();
    }
    goes_on();
    finish(load, &cluster.client(2));

    stop(&mut cluster, 0);
    cluster.install(Some(older));
    cluster.start_node(0).expect("the process starts");
    cluster.ready();
    cluster.client(0).put_with_retry("after", "the rollback");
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
fn new_reads_name_the_node_that_needs_an_upgrade_and_listings_keep_working() {
    let Some(older) = older() else { return };
    let mut cluster = prepared(ClusterOptions::of(2));
    cluster.install(Some(older));
    cluster.start_node(0).expect("the process starts");
    cluster.install(None);
    cluster.start_node_with(1, &["--priority=0".to_owned()]).expect("the process starts");
    cluster.ready();
    let new = cluster.client(1);
    put_for_hours(&new, "row/1", 1);
    let (status, page) = new.call_with_retry("GET", "/v1/kv?prefix=row/", None);
    assert!(status == 200 && page["items"][0]["key"] == "row/1", "{page}");
    assert_eq!(page["items"][0].get("ttl_ms"), None, "an unknown TTL is not `null`");
    for path in ["/v1/kv?reverse=true", "/v1/count"] {
        assert_eq!(new.call_with_retry("GET", path, None).1["code"], "needs_upgrade", "{path}");
    }

    new.call_with_retry("POST", "/v1/locks/deploy/acquire", Some(&json!({"ttl_ms": 600_000})));
    assert_eq!(new.call_with_retry("GET", "/v1/locks", None).1["locks"][0]["name"], "deploy");

    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    // One client reaches the old node itself, and the other one as the leader of the new node.
    for node in 0..2 {
        let url = format!("quorate://{}/test", cluster.cluster_address(node));
        let state = runtime.block_on(connected(&url)).expect("it connects").within(PATIENCE);
        let rows = state.collection::<u32>("number/");
        runtime.block_on(rows.set("1", &1)).expect("an old call");
        assert_eq!(runtime.block_on(rows.list()).expect("an old call").len(), 1);
        let error = runtime.block_on(rows.count()).expect_err("a new call").to_string();
        assert!(error.contains(&format!("{} runs quorate 0.1", cluster.id(0))), "{error}");
    }

    stop(&mut cluster, 0);
    cluster.start_node(0).expect("the node restarts");
    cluster
        .until(|| (new.call("GET", "/v1/count?prefix=row/", None)?.1["keys"] == 1).then_some(()));
}

#[test]
fn a_state_above_1_gib_opens_in_both_releases() {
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
    assert_opens(&mut cluster);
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
