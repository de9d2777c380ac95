//! Which of several addresses gets a write.

use std::net::TcpListener;

use serde_json::json;

use super::foreign_responses::server;
use crate::common::{ctl, single_node};

/// A node that responds to reads, and to each write with this problem.
fn failing_writes(code: &'static str, outcome: &'static str) -> String {
    server(move |request| {
        let status = if request.starts_with("GET") { "200 OK" } else { "503 Unavailable" };
        (
            status.to_owned(),
            json!({"code": code, "outcome": outcome, "meta": {"node": "a1"}}).to_string(),
        )
    })
}

#[test]
fn a_write_skips_a_node_that_hangs() {
    let cluster = single_node();
    let hung = TcpListener::bind("127.0.0.1:0").unwrap();
    let stopping = failing_writes("stopping", "failed");
    let api = format!("{stopping},{},{}", hung.local_addr().unwrap(), cluster.api_address(0));
    assert_eq!(ctl(&["--api", &api, "kv", "put", "k", "v"]), (0, String::new()));
    assert_eq!(cluster.client(0).get_with_retry("k").unwrap().version, 1);
}

#[test]
fn a_write_with_an_unknown_outcome_is_not_sent_again() {
    let cluster = single_node();
    let api = format!("{},{}", failing_writes("forward_lost", "unknown"), cluster.api_address(0));
    assert_eq!(ctl(&["--api", &api, "kv", "put", "k", "v"]).0, 4);
    assert_eq!(cluster.client(0).get_with_retry("k"), None);
}

#[test]
fn a_service_that_only_runs_jobs_counts_as_responding() {
    let service = server(|request| {
        let status = if request.contains("/v1/jobs/") { "200 OK" } else { "404 Not Found" };
        (status.to_owned(), json!({"meta": {"node": "a1"}}).to_string())
    });
    let (code, said) = ctl(&["--api", &format!("{service},{service}"), "jobs", "pause", "mail"]);
    assert_eq!(code, 0, "{said}");
}
