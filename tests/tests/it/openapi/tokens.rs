//! Which token opens which route.

use std::process::Stdio;

use quorate_tests::{Cluster, ClusterOptions};

use super::call;
use super::document::Operation;
use crate::common::{ctl_at, ctl_command, ctl_ok, single_node};

pub(super) const OPERATOR: &str = "token-of-the-operator";
pub(super) const READER: &str = "token-of-the-readers";
pub(super) const APPLICATION: &str = "token-of-the-applications";
const SCRAPER: &str = "token-of-prometheus";

/// The old token of each kind has this prefix.
pub(super) const OLD: &str = "old-";

const DATA: [&str; 11] = [
    "/v1/kv",
    "/v1/count",
    "/v1/get-many",
    "/v1/ttl/",
    "/v1/writes/",
    "/v1/txn",
    "/v1/locks",
    "/v1/sessions",
    "/v1/watch",
    "/v1/merged/",
    "/v1/cluster/id",
];

pub(super) fn node_with_tokens() -> Cluster {
    let file = format!(
        "state.enabled = true\ncluster.client_token = '{APPLICATION}'\n\
         api.token = '{OPERATOR}'\napi.read_token = '{READER}'\napi.metrics_token = '{SCRAPER}'\n\
         cluster.old_client_token = '{OLD}{APPLICATION}'\napi.old_token = '{OLD}{OPERATOR}'\n\
         api.old_read_token = '{OLD}{READER}'\napi.old_metrics_token = '{OLD}{SCRAPER}'\n"
    );
    let options = ClusterOptions { file: Some(file), ..ClusterOptions::of(1) };
    let cluster = Cluster::start(options).expect("the process starts");
    cluster.until(|| cluster.client(0).probe("/readyz").then_some(()));
    cluster
}

fn opens(cluster: &Cluster, token: &str, method: &str, path: &str) -> bool {
    let head = match token {
        "" => String::new(),
        token => format!("authorization: Bearer {token}\r\n"),
    };
    // The invalid query and body keep a request from changing anything, or from opening a stream.
    let body = if method == "GET" { "" } else { r#"{"unknown":1}"# };
    call(cluster, method, &format!("{path}?unknown=1"), &head, body).status != 401
}

#[test]
fn each_route_accepts_only_its_tokens() {
    let cluster = node_with_tokens();
    for operation in Operation::all() {
        let Operation { method, path, .. } = &operation;
        let is_public = operation.spec["tags"][0] == "probes" || *path == "/";
        let is_data =
            DATA.iter().any(|prefix| path.starts_with(prefix)) && !path.ends_with("/break");
        for (token, expected) in [
            ("", is_public),
            ("token-of-nobody-at-all", is_public),
            (OPERATOR, true),
            (READER, method == "GET" || path.starts_with("/v1/backup/") || *path == "/v1/get-many"),
            (APPLICATION, is_public || is_data),
            (SCRAPER, is_public || *path == "/metrics"),
        ] {
            for token in [token, &format!("{OLD}{token}")] {
                assert_eq!(
                    opens(&cluster, token, method, path),
                    expected,
                    "{method} {path}: {token}"
                );
            }
        }
    }
}

#[test]
fn the_token_of_applications_opens_keys_with_slashes_and_no_other_path() {
    let cluster = node_with_tokens();
    for (method, path, expected) in [
        ("PUT", "/v1/kv/product/tea", true),
        ("POST", "/v1/kv/product/tea/cas", true),
        ("GET", "/v1/ttl/product/tea", true),
        ("GET", "/v1/kvs", false),
        ("GET", "/v1/locks/../config", false),
        ("GET", "/v1/cluster/id/..", false),
        ("POST", "/readyz", false),
    ] {
        assert_eq!(opens(&cluster, APPLICATION, method, path), expected, "{method} {path}");
    }
    let head = format!("quorate-token: {APPLICATION}\r\n");
    let as_a_key = call(&cluster, "GET", "/v1/kv/../config", &head, "").json();
    assert!(as_a_key.get("options").is_none(), "{as_a_key}");
}

#[test]
fn quoratectl_writes_locks_and_watches_with_the_token_of_applications() {
    let cluster = node_with_tokens();
    let api = cluster.api_address(0);
    let line = |command: &str| format!("--token {APPLICATION} {command}");
    ctl_ok(api, &line("lock nightly -- true"));
    let mut watch = ctl_command(api, &line("kv watch"), b"");
    let mut watch = watch.stdout(Stdio::piped()).spawn().expect("quoratectl is built");
    // Without a reader, the watch ends at its first change.
    drop(watch.stdout.take());
    let status = cluster.until(|| {
        ctl_ok(api, &line("kv put cart tea"));
        watch.try_wait().expect("it is our child")
    });
    assert!(status.success());
    let (code, text) = ctl_at(api, &line("remove n1"));
    assert!(code == 1 && text.contains("`api.token`"), "{text}");
}

#[test]
fn quoratectl_goes_on_to_a_node_that_knows_its_token() {
    let nodes = [node_with_tokens(), single_node()];
    let both = format!("{},{}", nodes[0].api_address(0), nodes[1].api_address(0));
    ctl_ok(&both, "--token token-of-the-second-node kv put cart tea");
    assert_eq!(ctl_ok(&both, "--token token-of-the-second-node kv get cart").trim(), "tea");
}
