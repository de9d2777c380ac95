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

/// `cargo xtask bench stalls` shows the effect, which depends on the speed of the machine.
#[cfg(target_os = "linux")]
#[test]
fn consensus_does_not_share_a_thread_with_the_api() {
    let (cluster, _) = ready_cluster(ClusterOptions::of(1));
    let threads = std::fs::read_dir(format!("/proc/{}/task", cluster.pids()[0])).unwrap();
    let names: Vec<String> = threads
        .flatten()
        .filter_map(|it| std::fs::read_to_string(it.path().join("comm")).ok())
        .collect();
    assert!(names.iter().any(|name| name.trim() == "quorate-node"), "{names:?}");
}
