//! Uploads to `POST /v1/restore` that are too large, or that stall.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;

use quorate_tests::{Cluster, ClusterOptions, PATIENCE, RawHttp};

use crate::common::prepared;

fn node_without_a_cluster() -> Cluster {
    let mut cluster =
        prepared(ClusterOptions { file: Some(String::new()), ..ClusterOptions::of(2) });
    let flags = ["--ephemeral", "--max-state-size=1MiB"].map(str::to_owned);
    cluster.start_node_with(0, &flags).expect("it starts");
    cluster.until(|| cluster.client(0).call("GET", "/v1/status", None).filter(|it| it.0 == 200));
    cluster
}

#[test]
fn a_backup_far_above_the_cap_is_refused_and_the_error_names_the_option() {
    let cluster = node_without_a_cluster();
    let address = cluster.api_address(0);
    let length = (1 << 30) + (1 << 20) + 1;
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    let head = format!(
        "POST /v1/restore HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\
         content-type: application/octet-stream\r\ncontent-length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).expect("the node reads the head");
    io::copy(&mut io::repeat(0).take(length), &mut stream).expect("the node reads the whole body");
    let response = io::read_to_string(stream).expect("a response");
    assert!(response.starts_with("HTTP/1.1 413"), "{response}");
    assert!(response.contains("limits.state_bytes"), "{response}");
}

#[test]
fn a_stalled_upload_makes_way_for_the_next_one() {
    let cluster = node_without_a_cluster();
    let address = cluster.api_address(0);
    let mut stalled = RawHttp::connect(address).expect("it listens");
    let head = format!("POST /v1/restore HTTP/1.1\r\nhost: {address}\r\ncontent-length: 9\r\n\r\n");
    stalled.send(head.as_bytes()).expect("the node reads the head");
    assert_eq!(stalled.receive().expect("a response").status, 408);

    let mut next = RawHttp::connect(address).expect("it listens");
    let response = next.call("POST", "/v1/restore", "", b"not a backup").expect("a response");
    assert_eq!(response.status, 400);
}
