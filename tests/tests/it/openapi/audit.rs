//! Which calls leave a line in the log.

use quorate_tests::Cluster;

use super::call;
use super::document::Operation;
use super::tokens::{APPLICATION, OLD, OPERATOR, READER, node_with_tokens};

fn send(cluster: &Cluster, token: &str, request: &str, body: &str) -> u16 {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    call(cluster, method, path, &format!("authorization: Bearer {token}\r\n"), body).status
}

/// The lines of the audit log, after an action whose line tells that all earlier ones have been written.
fn audit_lines(cluster: &Cluster) -> Vec<String> {
    let marker = format!("marker-{}", cluster.log(0).len());
    send(cluster, OPERATOR, &format!("DELETE /v1/members/{marker}"), "");
    let log = cluster.until(|| Some(cluster.log(0)).filter(|log| log.contains(&marker)));
    let is_wanted = |line: &&str| line.contains("quorate::audit") && !line.contains("marker-");
    log.lines().filter(is_wanted).map(str::to_owned).collect()
}

#[test]
fn each_route_that_changes_something_is_logged() {
    const UNLOGGED: [&str; 5] =
        ["/v1/get-many", "/acquire", "/extend", "/v1/sessions", "/keepalive"];
    let cluster = node_with_tokens();
    let operations: Vec<_> = Operation::all().collect();
    for Operation { method, path, .. } in &operations {
        // An invalid query or body keeps a request from opening a stream, or from changing anything.
        match method.as_str() {
            "GET" => send(&cluster, OPERATOR, &format!("GET {path}?unknown=1"), ""),
            _ => send(&cluster, OPERATOR, &format!("{method} {path}"), r#"{"unknown":1}"#),
        };
    }
    let lines = audit_lines(&cluster);
    for Operation { method, path, .. } in &operations {
        let is_change = method != "GET" && !UNLOGGED.iter().any(|end| path.ends_with(end));
        // This one is refused while its body arrives.
        let expected = (is_change || *path == "/v1/backup") && *path != "/v1/restore";
        let parts = path.split('/').map(|part| if part.starts_with('{') { "1-1" } else { part });
        let path = parts.collect::<Vec<_>>().join("/");
        let target = format!(r#"target="{method} {path}" from="127.0.0.1" token="api.token""#);
        assert_eq!(
            lines.iter().any(|line| line.contains(&target)),
            expected,
            "{target}: {lines:#?}"
        );
    }
}

#[test]
fn a_line_names_the_target_and_the_token_but_no_secret() {
    let cluster = node_with_tokens();
    let key = "ab".repeat(32);
    let transaction =
        r#"{"then":[{"set":{"key":"a\nb","value":"secret"}},{"delete":{"key":"c"}}]}"#;
    for (token, request, body) in [
        (OPERATOR, "POST /v1/members/n1/priority", r#"{"priority":90}"#),
        (&format!("{OLD}{OPERATOR}"), "POST /v1/leader/transfer", r#"{"to":"n9"}"#),
        (OPERATOR, "POST /v1/keyring/install", &format!(r#"{{"key":"{key}"}}"#)),
        (OPERATOR, "PUT /v1/kv/gr%C3%B6%C3%9Fe", r#"{"value":"secret","to":"secret"}"#),
        (OPERATOR, "POST /v1/txn", transaction),
        (OPERATOR, "PUT /v1/kv/password?value=secret", ""),
        (APPLICATION, "DELETE /v1/kv?prefix=old%2F", ""),
        (APPLICATION, "PUT /v1/kv/ordinary", r#"{"value":"1"}"#),
        (READER, "GET /v1/kv/ordinary", ""),
        (READER, "POST /v1/failover/pause", ""),
        ("secret-of-a-stranger", "GET /v1/kv?token=secret", ""),
    ] {
        send(&cluster, token, request, body);
    }
    let log = audit_lines(&cluster).join("\n");
    for expected in [
        r#"action="set a priority" target="POST /v1/members/n1/priority priority=90""#,
        r#"target="POST /v1/leader/transfer to=n9" from="127.0.0.1" token="api.old_token""#,
        r#"did not report success action="transfer leadership""#,
        r#"target="PUT /v1/kv/größe""#,
        r#"target="DELETE /v1/kv prefix=old/" from="127.0.0.1" token="cluster.client_token""#,
        r#"target="POST /v1/txn set=a\\nb delete=c""#,
        r#"refused a token target="POST /v1/failover/pause" from="127.0.0.1" token="api.read_token""#,
        r#"refused a token target="GET /v1/kv" from="127.0.0.1" token="unknown""#,
    ] {
        assert!(log.contains(expected), "{expected} in:\n{log}");
    }
    for absent in ["secret", &key, "ordinary", "token-of", r#"success action="run a transaction""#]
    {
        assert!(!log.contains(absent), "{absent} in:\n{log}");
    }
}

#[test]
fn a_line_names_the_client_of_a_proxy_and_cannot_be_reordered() {
    let cluster = node_with_tokens();
    let headers = format!("authorization: Bearer {OPERATOR}\r\nx-forwarded-for: 127.0.0.9\r\n");
    call(&cluster, "DELETE", "/v1/kv/a%E2%80%AEb", &headers, "");
    let log = audit_lines(&cluster).join("\n");
    let expected =
        r#"target="DELETE /v1/kv/a\\u{202e}b" from="127.0.0.1" forwarded_for="127.0.0.9""#;
    assert!(log.contains(expected), "{log}");
}

#[test]
fn a_flood_of_writes_and_wrong_tokens_is_cut_off_and_hides_nothing_else() {
    let cluster = node_with_tokens();
    for _ in 0..40 {
        send(&cluster, OPERATOR, "PUT /v1/kv/flood", r#"{"value":"1"}"#);
        send(&cluster, "token-of-a-stranger", "GET /v1/status", "");
        send(&cluster, OPERATOR, "POST /v1/failover/resume", "");
    }
    send(&cluster, OPERATOR, "DELETE /v1/kv/flood", "");
    let lines = audit_lines(&cluster);
    let count = |text| lines.iter().filter(|line| line.contains(text)).count();
    let texts = ["PUT /v1/kv/flood", "GET /v1/status", "only counted", "DELETE /v1/kv/flood"];
    assert_eq!(texts.map(count), [30, 30, 2, 1], "{lines:#?}");
    assert_eq!(count(r#"operator action action="resume failover""#), 40);
}

#[tokio::test]
async fn a_wrong_token_on_the_cluster_port_is_logged() {
    let cluster = node_with_tokens();
    let client =
        quorate_client::Client::builder().cluster_name("test").token("token-of-a-stranger");
    assert!(client.connect([cluster.cluster_address(0)]).await.is_err());
    cluster.until(|| cluster.log(0).contains("refused the token of a client").then_some(()));
}
