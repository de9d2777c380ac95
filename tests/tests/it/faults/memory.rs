//! A node with little memory, and clients that ask it to hold more.

use std::process::Command;

use quorate_tests::{Cluster, ClusterOptions, PATIENCE, RawHttp, Reply, binary, wait_until};
use serde_json::json;

use crate::common::{ready_cluster, single_node};

const RAW: &str = "content-type: application/octet-stream\r\n";
const IMPATIENT: &str = "quorate-deadline-ms: 2000\r\n";

/// It has 8 MiB for bodies, and 256 connections.
fn smallest_node() -> Cluster {
    ready_cluster(ClusterOptions::of(1).with_flags(&["--max-memory", "64MiB"])).0
}

fn connect(cluster: &Cluster) -> RawHttp {
    RawHttp::connect(cluster.api_address(0)).expect("the node listens")
}

fn get(cluster: &Cluster, path: &str, head: &str) -> Reply {
    connect(cluster).call("GET", path, head, b"").expect("a response")
}

fn put(cluster: &Cluster, key: &str, value: &[u8]) {
    let reply = connect(cluster).call("PUT", &format!("/v1/kv/{key}"), RAW, value);
    assert_eq!(reply.expect("a response").status, 200, "{key}");
}

/// Sends a request, and receives only the head of its response.
fn begin(cluster: &Cluster, path: &str) -> (RawHttp, Reply) {
    let mut wire = connect(cluster);
    wire.ask("GET", path, "", b"").expect("sent");
    let head = wire.receive_head().expect("a response");
    (wire, head)
}

/// Begins a response of 12 MB, which no socket buffer holds, so that it takes all the memory for reads.
fn stalled_listing(cluster: &Cluster) -> (RawHttp, Reply) {
    for key in ["escaped/1", "escaped/2"] {
        put(cluster, key, &vec![1; 1_000_000]);
    }
    let (wire, head) = begin(cluster, "/v1/kv?prefix=escaped/");
    assert_eq!(head.status, 200);
    (wire, head)
}

fn assert_overloaded(reply: &Reply) {
    assert_eq!(reply.problem(), Some((429, "overloaded".into(), "failed".into())));
    assert!(reply.header("retry-after").is_some());
}

#[test]
fn an_unread_response_delays_only_other_large_responses() {
    let cluster = smallest_node();
    let (mut stalled, mut page) = stalled_listing(&cluster);

    put(&cluster, "large", &vec![b'x'; 500_000]);
    put(&cluster, "small", &[b'x'; 50_000]);
    for path in ["/readyz", "/metrics", "/v1/cluster", "/v1/kv/small", "/v1/kv?prefix=small"] {
        assert_eq!(get(&cluster, path, "").status, 200, "{path}");
    }
    for path in ["/v1/kv/large", "/v1/kv?prefix=large"] {
        assert_overloaded(&get(&cluster, path, IMPATIENT));
    }
    let swap = json!({ "expected": "other", "value": "new" }).to_string();
    let failed_swap = connect(&cluster).call("POST", "/v1/kv/large/cas", "", swap.as_bytes());
    assert_overloaded(&failed_swap.expect("a response"));

    let mut patient = connect(&cluster);
    patient.ask("GET", "/v1/kv/large", "", b"").expect("sent");
    stalled.receive_body(&mut page).expect("the rest arrives");
    assert_eq!(page.json()["items"].as_array().map(Vec::len), Some(2));
    assert_eq!(patient.receive().expect("a response").json()["value"], "x".repeat(500_000));
}

#[test]
fn an_unread_event_takes_memory_until_its_watcher_leaves() {
    let cluster = smallest_node();
    put(&cluster, "large", &vec![b'x'; 500_000]);
    let (watcher, head) = begin(&cluster, "/v1/watch?prefix=escaped/");
    assert_eq!(head.status, 200);
    // The first events may fit into the buffers of the sockets.
    let refused = wait_until(PATIENCE, || {
        put(&cluster, "escaped/1", &vec![1; 1_000_000]);
        Some(get(&cluster, "/v1/kv/large", IMPATIENT)).filter(|reply| reply.status != 200)
    });
    assert_overloaded(&refused.expect("the events take the memory"));
    drop(watcher);
    assert_eq!(get(&cluster, "/v1/kv/large", "").status, 200);
}

#[test]
fn a_large_event_waits_for_memory_and_keeps_its_place() {
    let cluster = smallest_node();
    let (mut watcher, _) = begin(&cluster, "/v1/watch?prefix=watched/");
    let stalled = stalled_listing(&cluster);
    put(&cluster, "watched/large", &vec![b'x'; 500_000]);
    put(&cluster, "watched/small", b"x");
    drop(stalled);
    let lines = std::iter::repeat_with(|| watcher.line().expect("the watch is open"));
    let events: Vec<String> = lines.filter(|line| line.contains("watched/")).take(2).collect();
    assert!(events[0].contains("watched/large") && events[1].contains("watched/small"));
}

#[test]
fn a_paused_upload_of_unknown_size_blocks_no_other() {
    let cluster = smallest_node();
    let chunk = format!("{:x}\r\n{}\r\n", 10_000, "x".repeat(10_000));
    let mut upload = connect(&cluster);
    let head = format!(
        "PUT /v1/kv/chunked HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n{RAW}\r\n"
    );
    upload.send([head, chunk.clone()].concat().as_bytes()).expect("sent");
    for bytes in [5_000, 500_000] {
        put(&cluster, "other", &vec![b'x'; bytes]);
    }
    upload.send(format!("{}0\r\n\r\n", chunk.repeat(49)).as_bytes()).expect("sent");
    assert_eq!(upload.receive().expect("a response").status, 200);
    assert_eq!(get(&cluster, "/v1/kv/chunked", "").json()["value"], "x".repeat(500_000));
}

#[test]
fn a_node_sends_one_backup_at_a_time() {
    let cluster = single_node();
    for number in 0..20 {
        put(&cluster, &number.to_string(), &vec![number; 1_000_000]);
    }
    let (mut first, mut backup) = begin(&cluster, "/v1/backup");
    assert_overloaded(&get(&cluster, "/v1/backup", IMPATIENT));
    first.receive_body(&mut backup).expect("the rest arrives");
    assert!(get(&cluster, "/v1/backup", "").body.len() > 20_000_000);
}

#[test]
fn the_memory_limits_the_connections() {
    let cluster = smallest_node();
    let watches = (0..200).map(|_| begin(&cluster, "/v1/watch?prefix=quiet"));
    let open: Vec<_> = watches.filter(|(_, head)| head.status == 200).collect();
    assert_eq!(open.len(), 192);
    assert_eq!(get(&cluster, "/readyz", "").status, 200);
}

#[test]
fn an_error_quotes_only_the_start_of_bad_input() {
    let cluster = single_node();
    let long = "\u{7f}".repeat(4_000_000);
    for body in [json!({ "value": "v", "ttl_ms": long }), json!({ long.as_str(): 1 })] {
        let reply = connect(&cluster).call("PUT", "/v1/kv/k", "", body.to_string().as_bytes());
        let reply = reply.expect("a response");
        assert_eq!(reply.status, 400);
        assert!(reply.body.len() < 4_000, "{} bytes", reply.body.len());
    }
}

#[test]
fn an_oversized_request_head_gets_an_explanation() {
    let cluster = single_node();
    let padding = |bytes| format!("padding: {}\r\n", "x".repeat(bytes));
    assert_eq!(get(&cluster, "/livez", &padding(60_000)).status, 200);
    let long_path = format!("/v1/kv/{}", "k".repeat(100_000));
    let many = "padding: x\r\n".repeat(100);
    for (path, head) in [(&*long_path, ""), ("/livez", &padding(10_000_000)), ("/livez", &many)] {
        let mut wire = connect(&cluster);
        assert_eq!(wire.call("GET", "/livez", "", b"").expect("a response").status, 200);
        let reply = wire.call("GET", path, head, b"").expect("a response");
        assert_eq!(reply.problem(), Some((431, "too_large".into(), "failed".into())));
        assert!(reply.json()["detail"].to_string().contains("at most 65536 bytes"));
    }
}

#[test]
fn an_endless_configuration_file_is_refused() {
    let output = Command::new(binary()).args(["--config", "/dev/zero"]).output().expect("it runs");
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(64), "{message}");
    assert!(message.contains("at most 1 MiB"), "{message}");
}
