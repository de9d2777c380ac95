//! `quoratectl` at an address where something other than the expected node responds.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use quorate_tests::{Authority, PATIENCE, binary, wait_until};
use serde_json::{Value, json};

use crate::common::{ctl, single_node};

/// Starts a server that responds to each request with the status line, headers and body that `respond` returns for
/// the request's text. Returns its address.
pub(super) fn server(respond: impl Fn(&str) -> (String, String) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    std::thread::spawn(move || {
        for mut connection in listener.incoming().flatten() {
            let mut request = [0; 4096];
            let length = connection.read(&mut request).unwrap_or(0);
            let (head, body) = respond(&String::from_utf8_lossy(&request[..length]));
            let response =
                format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
            // The client may have gone. Closing before it does would reset the connection.
            let _ = connection.write_all(response.as_bytes());
            let _ = connection.read_to_end(&mut Vec::new());
        }
    });
    address
}

#[test]
fn a_write_has_failed_if_its_connection_is_reset_during_the_tls_handshake() {
    let directory = tempfile::tempdir().expect("a directory");
    let ca = directory.path().join("ca.pem");
    std::fs::write(&ca, Authority::create().pem()).expect("it is writable");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let api = listener.local_addr().expect("an address").to_string();
    // Closing a socket with unread data resets it.
    let resets = std::thread::spawn(move || listener.accept()?.0.peek(&mut [0]));
    let (code, said) =
        ctl(&["--api", &api, "--ca", &ca.to_string_lossy(), "kv", "put", "a", "new"]);
    resets.join().unwrap().expect("the handshake has begun");
    assert!(code == 1 && said.contains("reset"), "{code}: {said}");
}

#[test]
fn only_the_response_of_a_node_counts_as_success() {
    let cluster = single_node();
    cluster.client(0).put_with_retry("a", "old");
    let redirect = format!("301 Moved\r\nLocation: http://{}/v1/kv/a", cluster.api_address(0));
    for (head, body, code_of_write, wanted) in [
        (redirect.as_str(), "", 1, "redirects to"),
        ("200 OK", "<h1>Sign in</h1>", 4, "not from a quorate node"),
        ("200 OK", "{}", 4, "not from a quorate node"),
        ("504 Gateway Timeout", "<h1>Timeout</h1>", 4, "may have taken effect"),
    ] {
        let response = (head.to_owned(), body.to_owned());
        let api = server(move |_| response.clone());
        let (code, said) = ctl(&["--api", &api, "kv", "put", "a", "new"]);
        assert!(code == code_of_write && said.contains(wanted), "{head}: {code}, {said}");
        for read in [&["kv", "get", "a"][..], &["health"], &["probe", "primary"]] {
            assert_eq!(ctl(&[&["--api", &api], read].concat()).0, 1, "{head}: {read:?}");
        }
        let (code, said) = ctl(&["--api", &api, "lock", "l", "--", "echo", "it ran"]);
        assert!(code == 1 && !said.contains("it ran"), "{head}: {code}, {said}");
    }
}

#[test]
fn a_read_moves_on_from_a_proxy_whose_node_is_down() {
    let proxy = server(|_| ("502 Bad Gateway".to_owned(), String::new()));
    let status = json!({"primary_node": "a1", "meta": {"node": "a1"}});
    let node = server(move |_| ("200 OK".to_owned(), status.to_string()));
    let (code, said) = ctl(&["--api", &format!("{proxy},{node}"), "failover"]);
    assert_eq!(code, 0, "{said}");
}

#[test]
fn a_request_moves_on_from_a_node_without_the_feature() {
    let problem = json!({"code": "feature_disabled", "detail": "failover is off"});
    let witness = server(move |_| ("503 Unavailable".to_owned(), problem.to_string()));
    let status = json!({"primary_node": "a1", "meta": {"node": "a1"}});
    let node = server(move |_| ("200 OK".to_owned(), status.to_string()));
    for command in ["failover", "switchover"] {
        let (code, said) = ctl(&["--api", &format!("{witness},{node}"), command]);
        assert_eq!(code, 0, "{said}");
        let (code, said) = ctl(&["--api", &witness, command]);
        assert!(code == 1 && said.contains("failover is off"), "{code}: {said}");
    }
}

#[test]
fn a_backup_moves_on_from_a_node_without_the_data() {
    let witness = server(|request| {
        if request.starts_with("GET /v1/backup") {
            ("503 Unavailable".to_owned(), json!({"code": "internal"}).to_string())
        } else {
            ("200 OK".to_owned(), json!({"meta": {"node": "a1"}}).to_string())
        }
    });
    let cluster = single_node();
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("backup").display().to_string();
    let both = format!("{witness},{}", cluster.api_address(0));
    let (code, said) = ctl(&["--api", &both, "backup", &file]);
    assert_eq!(code, 0, "{said}");
}

#[test]
fn a_switchover_succeeds_even_if_its_node_stops_afterwards() {
    let api = server(|request| {
        if request.starts_with("POST") {
            ("200 OK".to_owned(), json!({"meta": {"node": "a1"}}).to_string())
        } else {
            ("503 Unavailable".to_owned(), json!({"code": "stopping"}).to_string())
        }
    });
    let (code, said) = ctl(&["--api", &api, "switchover"]);
    assert!(code == 0 && said.contains("has succeeded"), "{code}: {said}");
}

#[test]
fn a_next_primary_without_an_action_is_a_usage_error() {
    let api = server(|_| ("200 OK".to_owned(), String::new()));
    let (code, said) = ctl(&["--api", &api, "failover", "--to", "a2"]);
    assert_eq!(code, 64, "{said}");
}

#[test]
fn a_lock_without_any_address_is_a_usage_error() {
    let (code, said) = ctl(&["--api", ",", "lock", "l", "--", "true"]);
    assert!(code == 64 && said.contains("names no node"), "{code}: {said}");
}

#[test]
fn a_node_that_is_still_loading_passes_the_liveness_probe() {
    let api = server(|_| ("200 OK".to_owned(), "starting".to_owned()));
    assert_eq!(ctl(&["--api", &api, "probe"]), (0, "starting\n".to_owned()));
}

#[test]
fn a_lock_is_not_taken_in_another_cluster_at_the_address_of_a_member() {
    let other = single_node();
    let reused = other.api_address(0).to_owned();
    let api = server(move |request| {
        let node = |mut body: Value| {
            body["meta"] = json!({"node": "a1"});
            ("200 OK".to_owned(), body.to_string())
        };
        if request.starts_with("GET /v1/cluster") {
            node(json!({"cluster_id": "shop"}))
        } else if request.starts_with("GET /v1/members") {
            node(json!({"members": [{"node_id": "a2", "api_address": reused}]}))
        } else {
            ("503 Unavailable".to_owned(), json!({"code": "stopping"}).to_string())
        }
    });
    let (code, said) = ctl(&["--api", &api, "lock", "nightly", "--", "echo", "it ran"]);
    assert!(code == 1 && !said.contains("it ran"), "{code}: {said}");
    assert!(said.contains("instead of shop"), "{said}");
}

#[test]
fn a_watch_ends_when_its_output_is_closed() {
    let api = server(|_| ("200 OK".to_owned(), "not a node".to_owned()));
    let mut command = Command::new(binary().with_file_name("quoratectl"));
    command.args(["--api", &api, "status", "-w"]).stdout(Stdio::piped());
    let mut watch = command.spawn().expect("it starts");
    drop(watch.stdout.take());
    let ended = wait_until(PATIENCE, || watch.try_wait().expect("a child"));
    let _ = watch.kill();
    let _ = watch.wait();
    assert!(ended.is_some());
}
