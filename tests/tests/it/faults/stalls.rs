//! Nodes that are paused, and the metrics that show it.

use std::time::Duration;

use quorate_tests::{Cluster, ClusterOptions};

use crate::common::ready_cluster;

/// The value of a series on the page `/metrics`.
fn sample(cluster: &Cluster, node: usize, series: &str) -> f64 {
    cluster.until(|| {
        let (_, page) = cluster.client(node).call("GET", "/metrics", None)?;
        page.as_str()?.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
    })
}

fn signal_all(cluster: &mut Cluster, signal: &str) {
    for node in cluster.running() {
        cluster.daemon(node).expect("it runs").signal(signal).expect("the signal is sent");
    }
}

#[test]
fn a_pause_of_all_nodes_is_reported_and_causes_no_election() {
    let (mut cluster, leader) = ready_cluster(ClusterOptions::default());
    let term = sample(&cluster, leader, "quorate_term");
    signal_all(&mut cluster, "STOP");
    #[expect(
        clippy::disallowed_methods,
        reason = "the pause must outlast the election timeout of 3 s"
    )]
    std::thread::sleep(Duration::from_secs(4));
    signal_all(&mut cluster, "CONT");

    cluster.client(leader).put_with_retry("k", "v");
    assert_eq!(sample(&cluster, leader, "quorate_term"), term, "{}", cluster.logs());
    for node in cluster.running() {
        // The first two heartbeats, 0.6 s, don't count.
        cluster.until(|| {
            (sample(&cluster, node, "quorate_stalled_seconds_total") > 3.0).then_some(())
        });
        cluster.until(|| cluster.log(node).contains("this node did not run for").then_some(()));
    }
}

#[test]
fn histograms_count_syncs_and_requests() {
    let (cluster, _) = ready_cluster(ClusterOptions::of(1));
    let series = [
        "quorate_disk_sync_duration_seconds_count",
        r#"quorate_disk_sync_duration_seconds_bucket{le="+Inf"}"#,
        r#"quorate_request_duration_seconds_count{kind="write"}"#,
        r#"quorate_request_duration_seconds_count{kind="read"}"#,
    ];
    let before = series.map(|series| sample(&cluster, 0, series));
    for _ in 0..30 {
        cluster.client(0).put_with_retry("k", "v");
        assert!(cluster.client(0).get_with_retry("k").is_some());
    }
    for (series, before) in series.into_iter().zip(before) {
        assert!(sample(&cluster, 0, series) >= before + 30.0, "{series}");
    }
    assert!(sample(&cluster, 0, r#"quorate_request_duration_seconds_sum{kind="write"}"#) > 0.0);
}

#[cfg(target_os = "linux")]
#[test]
fn clients_are_served_on_threads_of_their_own() {
    let (cluster, _) =
        ready_cluster(ClusterOptions { name: "quorate".into(), ..ClusterOptions::of(1) });
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let connecting = quorate_client::Client::connect([cluster.cluster_address(0)]);
    let client = runtime.block_on(connecting).unwrap();
    cluster.until(|| {
        for _ in 0..10 {
            cluster.client(0).put_with_retry("k", "v");
            runtime.block_on(client.get("k")).unwrap();
        }
        let is_busy = |name| wake_ups(cluster.pids()[0], name) > 100;
        ["quorate-node", "quorate-clients", "quorated-api"].into_iter().all(is_busy).then_some(())
    });
}

#[cfg(target_os = "linux")]
fn wake_ups(pid: u32, thread: &str) -> u64 {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).expect("the process runs");
    let count = |entry: std::fs::DirEntry| {
        let status = std::fs::read_to_string(entry.path().join("status")).ok()?;
        let mut lines = status.strip_prefix(&format!("Name:\t{thread}\n"))?.lines();
        lines.find_map(|line| line.strip_prefix("voluntary_ctxt_switches:\t")?.parse::<u64>().ok())
    };
    threads.flatten().filter_map(count).sum()
}
