//! Encrypted gossip: nodes without the key are ignored, and keys are rotated while the cluster
//! runs.

use std::fs;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use quorate_tests::{Client, ClusterOptions, free_port, run_to_end, wait_until};
use serde_json::{Value, json};

use super::PATIENCE;
use crate::common::prepared;

const OLD: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
const NEW: &str = "101112131415161718191a1b1c1d1e1f000102030405060708090a0b0c0d0e0f";

/// Writes a keyring file with one key.
fn write_key(file: &Path, key: &str) {
    use std::io::Write as _;
    let mut options = fs::OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(0o600).open(file).expect("a file");
    writeln!(file, "{key}").expect("it is written");
}

fn post(client: &Client, what: &str, body: &Value) -> (u16, Value) {
    let path = format!("/v1/keyring/{what}");
    client.call("POST", &path, Some(body)).expect("the API answers")
}

/// The ids of the keys of a node. The first key encrypts.
fn ids(client: &Client) -> Vec<String> {
    let (_, shown) = client.call("GET", "/v1/keyring", None).expect("the API answers");
    let keys = shown["keys"].as_array().expect("a list");
    assert!(keys.iter().enumerate().all(|(n, key)| key["in_use"] == (n == 0)), "{shown}");
    keys.iter().map(|key| key["id"].as_str().expect("a name").to_owned()).collect()
}

/// Whether every node sees every node as alive.
fn all_alive(clients: &[Client]) -> Option<()> {
    let good = |client: &Client| {
        let (_, body) = client.call("GET", "/v1/members", None).unwrap_or_default();
        let members = body["members"].as_array().cloned().unwrap_or_default();
        members.len() == clients.len() && members.iter().all(super::is_well)
    };
    clients.iter().all(good).then_some(())
}

#[test]
fn gossip_keys_can_be_rotated_and_nodes_without_a_key_are_ignored() {
    let keys = tempfile::tempdir().expect("a directory");
    let mut cluster = prepared(ClusterOptions::default());
    let file = |node: usize| keys.path().join(format!("{node}.keys"));
    let flags = |node: usize| {
        let file = file(node).display().to_string();
        ["--keyring-file".to_owned(), file]
    };
    for node in 0..3 {
        write_key(&file(node), OLD);
        cluster.start_node_with(node, &flags(node)).expect("the process starts");
    }
    let leader = cluster.ready();
    let clients: Vec<Client> = (0..3).map(|node| cluster.client(node)).collect();
    cluster.until(|| all_alive(&clients));

    // A node without a key is ignored, and does not appear in the member lists.
    let mut outsider = prepared(ClusterOptions::default());
    let seeds = ["--seeds".to_owned(), cluster.cluster_address(0).to_owned()];
    let name = ["--node-id".to_owned(), "stranger".to_owned()];
    outsider.start_node_with(0, &[seeds, name].concat()).expect("the process starts");
    let refused = wait_until(PATIENCE, || {
        let (_, status) = clients[0].call("GET", "/v1/status", None)?;
        (status["rejected_frames"]["plain"].as_u64()? > 2).then_some(())
    });
    assert!(refused.is_some(), "{:?}", clients[0].call("GET", "/v1/status", None));
    let warnings = cluster.log(0).matches("the keyring cannot decrypt").count();
    assert_eq!(warnings, 1, "once a minute, {}", cluster.log(0));
    cluster.until(|| all_alive(&clients));
    outsider.kill(0);

    // Install, use and remove the keys one node after the other. Gossip works after each step.
    let old = ids(&clients[0])[0].clone();
    for client in &clients {
        let (status, _) = post(client, "install", &json!({ "key": NEW }));
        assert_eq!(status, 200);
    }
    let new = ids(&clients[0])[1].clone();
    for (step, id) in [("use", &new), ("remove", &old)] {
        for client in &clients {
            let (status, message) = post(client, step, &json!({ "id": id }));
            assert_eq!((status, &message["kept"]), (200, &json!(true)), "{message}");
        }
    }
    assert!(clients.iter().all(|client| ids(client) == [new.clone()]));
    clients[leader].put_with_retry("k", "v");
    let stood_still = || wait_until(PATIENCE, || (super::stalls(&cluster) > 0.0).then_some(()));
    assert!(super::deaths(&cluster) < 1.0 || stood_still().is_some(), "{}", cluster.logs());

    // The new key survives a restart.
    let node = (leader + 1) % 3;
    cluster.kill(node);
    cluster.start_node_with(node, &flags(node)).expect("the process starts");
    cluster.until(|| all_alive(&clients));
    assert_eq!(ids(&clients[node]), std::slice::from_ref(&new));

    // Invalid requests change nothing, and get a problem document.
    let client = &clients[0];
    for (what, body, status, code) in [
        ("use", json!({ "id": old }), 404, "key_not_found"),
        ("remove", json!({ "id": new }), 412, "guard_refused"),
        ("install", json!({ "key": NEW }), 409, "conflict"),
        ("install", json!({ "key": "not a key" }), 400, "bad_request"),
        ("install", json!({ "kye": OLD }), 400, "bad_request"),
        ("use", json!({ "key": OLD }), 400, "unknown_field"),
    ] {
        let (got, problem) = post(client, what, &body);
        assert_eq!((got, problem["code"].as_str()), (status, Some(code)), "{problem}");
        assert_eq!(problem["outcome"], "failed");
        assert!(!problem.to_string().contains(OLD) && !problem.to_string().contains(NEW));
    }
    // No answer and no log contains a key.
    let shown: String = ["/v1/keyring", "/v1/config", "/v1/status", "/v1/members", "/metrics"]
        .iter()
        .map(|path| client.call("GET", path, None).expect("the API answers").1.to_string())
        .collect();
    let message = cluster.logs() + &shown;
    assert!(!message.contains(OLD) && !message.contains(NEW), "a key was printed");
}

#[test]
fn a_public_port_and_an_invalid_keyring_are_refused_with_the_fix() {
    let directory = tempfile::tempdir().expect("a directory");
    let refused_with = |code: i32, flags: &[&str], environment: &[(&str, &str)]| {
        let api = format!("127.0.0.1:{}", free_port());
        let data = directory.path().join("data").display().to_string();
        let common = ["--node-id", "a", "--api-bind", &api, "--data-dir", &data];
        let output =
            run_to_end(&[&common, flags].concat(), environment).expect("the process exits");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let refused = |flags: &[&str], environment: &[_]| refused_with(64, flags, environment);
    let file = directory.path().join("keys");
    write_key(&file, OLD);
    let file = file.display().to_string();
    // Also with a keyring, because it encrypts only gossip.
    for flags in
        [&["--bind", "0.0.0.0:7946"][..], &["--bind", "0.0.0.0:7946", "--keyring-file", &file]]
    {
        let message = refused(flags, &[]);
        let ways = ["keyring", "TLS", "--insecure-cluster", "CLUSTER_INSECURE=true"];
        assert!(ways.iter().all(|way| message.contains(way)), "{message}");
    }
    // The file may be on a disk that is mounted later, so service managers try again.
    let message = refused_with(69, &["--bind", "127.0.0.1:0", "--keyring-file", "nowhere"], &[]);
    assert!(message.contains("nowhere"), "{message}");
    let short = &OLD[..60];
    let message = refused(&["--bind", "127.0.0.1:0"], &[("QUORATE__CLUSTER__KEYRING", short)]);
    assert!(message.contains("32 bytes") && !message.contains(short), "{message}");
    let open = directory.path().join("open").display().to_string();
    fs::write(&open, OLD).expect("a file");
    let message = refused(&["--bind", "127.0.0.1:0", "--keyring-file", &open], &[]);
    assert!(message.contains("chmod 600"), "{message}");
}
