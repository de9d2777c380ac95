//! Keys with a TTL on real processes whose wall clocks libfaketime moves. While nodes run, that is a wrong clock. While all
//! are down, it stands for the time that passes.

use std::fs;
use std::path::PathBuf;

use quorate_tests::{Cluster, ClusterOptions, skip};
use tempfile::TempDir;

use crate::common::{ctl, ready_cluster, terminate, transfer};
use crate::ttl::{hours_left, put_for_hours};

/// The wall clock of all nodes.
struct Clock(TempDir);

impl Clock {
    fn file(&self) -> PathBuf {
        self.0.path().join("offset")
    }

    fn set_ahead(&self, hours: u64) {
        let draft = self.0.path().join("draft");
        fs::write(&draft, format!("+{hours}h"))
            .and_then(|()| fs::rename(draft, self.file()))
            .expect("a file");
    }
}

/// A ready cluster with the keys `1h`, `3h` and `9h`, which have those TTLs; `None` without libfaketime.
fn cluster_with_keys(nodes: usize) -> Option<(Cluster, Clock)> {
    let library =
        format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    if !fs::exists(&library).unwrap_or(false) {
        skip("wall_clocks", "libfaketime is not installed");
        return None;
    }
    let clock = Clock(tempfile::tempdir().expect("a directory"));
    clock.set_ahead(0);
    let variables = [
        ("LD_PRELOAD", library),
        ("FAKETIME_TIMESTAMP_FILE", clock.file().display().to_string()),
        ("FAKETIME_NO_CACHE", "1".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value)).into();
    let (cluster, leader) =
        ready_cluster(ClusterOptions { variables, ..ClusterOptions::of(nodes) });
    for hours in [1, 3, 9] {
        put_for_hours(&cluster.client(leader), &format!("{hours}h"), hours);
    }
    Some((cluster, clock))
}

#[track_caller]
fn assert_hours_passed(cluster: &Cluster, passed: u64) {
    let client = cluster.client(cluster.running()[0]);
    for hours in [1, 3, 9] {
        let key = format!("{hours}h");
        if hours > passed {
            assert_eq!(hours_left(&client, &key), Some(hours - passed), "{}", cluster.logs());
        } else {
            assert_eq!(client.get_with_retry(&key), None, "{}", cluster.logs());
        }
    }
}

/// Waits until each node has applied a new write, so that none has only just started.
fn catch_up(cluster: &Cluster) {
    let revision = cluster.client(cluster.ready()).put_with_retry("probe", "");
    let path = format!("/v1/kv/probe?consistency=session&session={revision}");
    for node in cluster.running() {
        cluster.until(|| cluster.client(node).probe(&path).then_some(()));
    }
}

#[test]
fn a_wrong_clock_deletes_nothing_in_an_election_or_a_rolling_restart() {
    let Some((mut cluster, clock)) = cluster_with_keys(3) else { return };
    catch_up(&cluster);
    let leader = cluster.ready();
    clock.set_ahead(24);
    cluster.kill(leader);
    assert_hours_passed(&cluster, 0);
    cluster.start_node(leader).expect("the node restarts");
    catch_up(&cluster);

    for (node, days) in (0..3).zip(2..) {
        terminate(&mut cluster, node);
        cluster.until(|| cluster.client((node + 1) % 3).put("probe", "").ok());
        cluster.start_node(node).expect("the node restarts");
        catch_up(&cluster);
        clock.set_ahead(24 * days);
        transfer(&cluster, &cluster.client(node), node);
        assert_hours_passed(&cluster, 0);
    }
}

#[test]
fn downtime_counts_once_after_a_full_restart() {
    let Some((mut cluster, clock)) = cluster_with_keys(3) else { return };
    for hours in [2, 2, 4] {
        for node in 0..3 {
            cluster.kill(node);
        }
        clock.set_ahead(hours);
        for node in 0..3 {
            cluster.start_node(node).expect("the node restarts");
        }
        assert_hours_passed(&cluster, hours);
    }
    assert!((0..3).any(|node| cluster.log(node).contains("s of downtime count towards the TTL")));
}

#[test]
fn a_recovery_and_a_restored_backup_keep_the_deadlines() {
    let Some((mut cluster, clock)) = cluster_with_keys(1) else { return };
    let run = |arguments: &[&str]| {
        let (code, text) = ctl(arguments);
        assert_eq!(code, 0, "{text}");
    };
    let backup = clock.0.path().join("backup").display().to_string();
    let data = cluster.data_dir(0).display().to_string();
    run(&["backup", &backup, "--api", cluster.api_address(0)]);

    cluster.kill(0);
    clock.set_ahead(2);
    run(&["recover", "--from-this-node", "--data-dir", &data, "--confirm", "n1"]);
    cluster.start_node(0).expect("the node starts");
    assert_hours_passed(&cluster, 2);

    cluster.kill(0);
    clock.set_ahead(4);
    fs::remove_dir_all(&data).expect("the directory exists");
    run(&["restore", &backup, "--node-id", "n1", "--data-dir", &data]);
    cluster.start_node(0).expect("the node starts");
    assert_hours_passed(&cluster, 4);
}
