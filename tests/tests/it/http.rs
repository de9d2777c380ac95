//! The HTTP API of a real process: status codes, problem documents, limits, sessions, events.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use quorate_tests::{
    Cluster, ClusterOptions, PATIENCE, RawHttp, Reply, SetOnDrop, now, wait_until,
    with_stable_leader,
};
use serde_json::{Value, json};

use crate::common::{ready_cluster, single_node, three_nodes, transfer};

fn wire_to(cluster: &Cluster, node: usize) -> RawHttp {
    RawHttp::connect(cluster.api_address(node)).expect("the node listens")
}

fn wire(cluster: &Cluster) -> RawHttp {
    wire_to(cluster, 0)
}

fn failed(status: u16, code: &str) -> Option<(u16, String, String)> {
    Some((status, code.to_owned(), "failed".to_owned()))
}

#[test]
fn invalid_requests_get_a_problem_and_keep_the_connection() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    let mut refused = |method: &str, target: &str, head: &str, body: &str| {
        wire.call(method, target, head, body.as_bytes()).expect(target)
    };
    let bad: &[(&str, &str, &str, &str)] = &[
        // Invalid keys and numbers in the path and the query.
        ("GET", "/v1/kv/%FF", "", ""),
        ("PUT", "/v1/kv/%C3%28", "", r#"{"value":"v"}"#),
        ("GET", "/v1/kv/a%20b?key_encoding=base64url", "", ""),
        ("PUT", "/v1/kv/=?key_encoding=base64url", "", r#"{"value":"v"}"#),
        ("POST", "/v1/kv//cas", "", r#"{"expected":null,"value":"v"}"#),
        ("GET", "/v1/kv?prefix=%FF", "", ""),
        ("GET", "/v1/kv?prefix=a&after=%C3%28", "", ""),
        ("POST", "/v1/sessions/abc/keepalive", "", ""),
        ("DELETE", "/v1/sessions/-1", "", ""),
        // Invalid bodies and parameters.
        ("PUT", "/v1/kv/k", "", r#"["v"]"#),
        ("PUT", "/v1/kv/k", "", r#""v""#),
        ("PUT", "/v1/kv/k", "", ""),
        ("PUT", "/v1/kv/k", "", r#"{"value":5}"#),
        ("PUT", "/v1/kv/k", "", r#"{"value":null}"#),
        ("PUT", "/v1/kv/k", "", r#"{"value":"a","value":"b"}"#),
        ("PUT", "/v1/kv/k", "", r#"{"value":"v"} {"value":"w"}"#),
        ("PUT", "/v1/kv/k", "", r#"{"value":"?","encoding":"base64"}"#),
        ("PUT", "/v1/kv/k", "", r#"{"value":"v","encoding":"latin1"}"#),
        ("PUT", "/v1/kv/k?consistency=strong", "", r#"{"value":"v","consistency":"eventual"}"#),
        ("DELETE", "/v1/kv/k", "", r#"{"expected":"old"}"#),
        ("DELETE", "/v1/kv/k", "", r#"{"expected_revision":1}"#),
        ("POST", "/v1/init", "", "a backup"),
        ("DELETE", "/v1/kv/k", "", r#"{"expected":"old",}"#),
        ("DELETE", "/v1/kv/k", "", r#"{"revision":1}"#),
        ("DELETE", "/v1/kv/k", "", r#"{"lock":"l"}"#),
        ("DELETE", "/v1/kv/k", "", r#"{"fencing_token":1}"#),
        ("DELETE", "/v1/kv/k?consistency=strong", "", r#"{"consistency":"quorum"}"#),
        ("POST", "/v1/sessions", "", "[60000]"),
        ("POST", "/v1/sessions", "", r#"{"ttl_ms":-1}"#),
        ("POST", "/v1/kv/k/cas", "", r#"{"value":"v"}"#),
        ("POST", "/v1/kv/k/cas", "", r#"{"expected":null}"#),
        ("POST", "/v1/kv/k/cas", "", r#"{"expected":null,"expected_revision":1,"value":"v"}"#),
        ("GET", "/v1/kv/k?consistency=bounded", "", ""),
        ("GET", "/v1/kv/k?consistency=session&max_age_ms=1", "", ""),
        ("GET", "/v1/kv/k?max_age_ms=1", "", ""),
        ("GET", "/v1/kv/k?consistency=local&max_entries=1", "", ""),
        // Invalid headers.
        ("PUT", "/v1/kv/k", "quorate-deadline-ms: soon\r\n", r#"{"value":"v"}"#),
        ("PUT", "/v1/kv/k", "quorate-session: 1\r\n", r#"{"value":"v"}"#),
        ("PUT", "/v1/kv/k", "quorate-session: 1\r\nquorate-seq: 0\r\n", r#"{"value":"v"}"#),
    ];
    for (method, target, head, body) in bad {
        let reply = refused(method, target, head, body);
        assert_eq!(reply.problem(), failed(400, "bad_request"), "{method} {target} {body}");
    }
    for condition in ["if-none-match: *", "if-match: *", "if-unmodified-since: now"] {
        for method in ["PUT", "DELETE"] {
            let head = format!("{condition}\r\n");
            let reply = refused(method, "/v1/kv/k", &head, r#"{"value":"v"}"#);
            assert_eq!(reply.problem(), failed(400, "bad_request"), "{method} {condition}");
            let hint = &reply.json()["hint"];
            assert_eq!(
                hint, "POST /v1/kv/KEY/cas does a conditional write",
                "{method} {condition}"
            );
        }
    }
    let unknown: &[(&str, &str, &str, &str)] = &[
        ("GET", "/v1/kv/k?consistensy=local", "", "did you mean `consistency`?"),
        ("GET", "/v1/kv?prefx=a", "", "did you mean `prefix`?"),
        ("PUT", "/v1/kv/k?key_encodign=utf8", r#"{"value":"v"}"#, "did you mean `key_encoding`?"),
        ("PUT", "/v1/kv/k", r#"{"valeu":"v"}"#, "did you mean `value`?"),
        ("POST", "/v1/sessions", r#"{"ttl":60000}"#, "did you mean `ttl_ms`?"),
    ];
    for (method, target, body, hint) in unknown {
        let reply = refused(method, target, "", body);
        assert_eq!(reply.problem(), failed(400, "unknown_field"), "{method} {target}");
        assert_eq!(reply.json()["hint"], *hint, "{method} {target}");
    }
    let reply = refused("GET", "/v1/kv/k", "", "");
    assert_eq!(reply.problem(), failed(404, "key_not_found"), "no refused request wrote the key");
}

/// The load balancer `haproxy` asks by OPTIONS by default.
#[test]
fn a_probe_has_the_same_answer_for_each_safe_method() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    for (path, status) in [
        ("/livez", 200),
        ("/healthz", 200),
        ("/startupz", 200),
        ("/readyz", 200),
        ("/leader", 200),
        ("/read-only", 200),
        ("/read-only?max_lag=1MiB", 200),
        ("/read-only?max_lag=x", 400),
        ("/merged", 503),
        ("/primary", 503),
        ("/secondary", 503),
        ("/v1/members", 405),
    ] {
        let reply = wire.call("OPTIONS", path, "", b"").expect(path);
        assert_eq!(reply.status, status, "OPTIONS {path}");
        let got = wire.call("GET", path, "", b"").expect(path);
        assert!(status == 405 || (got.status, got.body) == (status, reply.body), "GET {path}");
    }
    let reply = wire.call("POST", "/readyz", "", b"").expect("an answer");
    assert_eq!(reply.status, 405);
}

#[test]
fn a_request_that_http_forbids_changes_nothing() {
    let cluster = single_node();
    let put = |version: &str, head: &str| {
        let mut wire = wire(&cluster);
        let head = format!("PUT /v1/kv/k HTTP/{version}\r\ncontent-length: 13\r\n{head}\r\n");
        wire.send(head.as_bytes()).and_then(|()| wire.send(br#"{"value":"v"}"#)).expect("sent");
        wire.receive().expect("an answer")
    };
    // RFC 9112, section 3.2.
    for head in ["", "host: localhost\r\nhost: localhost\r\n", "host: a b\r\n"] {
        assert_eq!(put("1.1", head).problem(), failed(400, "bad_request"), "{head}");
    }
    // RFC 9110, sections 14.5 and 15.5.16: `curl -C` sends a part, and a proxy may compress.
    let part = put("1.1", "host: localhost\r\ncontent-range: bytes 5-17/18\r\n");
    assert_eq!(part.problem(), failed(400, "bad_request"));
    let encoded = put("1.1", "host: localhost\r\ncontent-encoding: gzip\r\n");
    assert_eq!(encoded.problem(), failed(415, "bad_request"));
    assert_eq!(encoded.header("accept-encoding"), Some("identity"));
    let absent = wire(&cluster).call("GET", "/v1/kv/k", "", b"").expect("an answer");
    assert_eq!(absent.status, 404, "nothing was written");
    for (version, head) in [("1.0", ""), ("1.1", "host:\r\ncontent-encoding: identity\r\n")] {
        assert_eq!(put(version, head).status, 200, "{version} {head}");
    }
}

#[test]
fn a_write_is_refused_if_its_route_would_ignore_a_demand() {
    let cluster = single_node();
    let session = "quorate-session: 5\r\nquorate-seq: 1\r\n";
    for (path, head, code) in [
        ("/v1/txn?consistency=strong", "", "unknown_field"),
        ("/v1/failover/switchover?to=n2", "", "unknown_field"),
        ("/v1/merged/register/r", "if-none-match: *\r\n", "bad_request"),
        ("/v1/merged/counter/c", session, "bad_request"),
        ("/v1/jobs/mail/run", session, "bad_request"),
    ] {
        let reply = wire(&cluster).call("POST", path, head, b"{}").expect("a response");
        assert_eq!(reply.problem(), failed(400, code), "{path}");
        let demand = head.split(':').next().filter(|name| !name.is_empty()).unwrap_or("query");
        assert!(reply.json()["detail"].as_str().is_some_and(|it| it.contains(demand)), "{path}");
    }
}

#[test]
fn unknown_routes_are_not_reported_as_absent_keys() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    // Clients read 404 with `key_not_found` as an absent key, so a wrong path needs another code.
    for target in ["/other", "/v2/kv/k", "/v1/kv/a/", "/v1/kv/"] {
        let reply = wire.call("GET", target, "", b"").expect("an answer");
        assert_eq!(reply.problem(), failed(404, "bad_request"), "{target}");
    }
    let reply = wire
        .call("DELETE", "/v1/kv/a/", "", br#"{"lock":null,"conditions":[]}"#)
        .expect("an answer");
    assert_eq!(reply.json()["hint"], "write a leading, trailing or double / of a key as %2F");
    for method in ["POST", "PATCH", "BREW", "OPTIONS"] {
        let reply = wire.call(method, "/v1/kv/k", "", b"{}").expect("an answer");
        assert_eq!(reply.problem(), failed(405, "bad_request"), "{method}");
        assert_eq!(reply.header("allow"), Some("GET,HEAD,PUT,DELETE"));
        assert_eq!(reply.header("cache-control"), Some("no-store"));
    }
    for (target, expected) in [
        ("/v1/kv/k?revision=1", failed(501, "feature_disabled")),
        ("/v1/members/n1/typo/typo", failed(404, "bad_request")),
    ] {
        let reply = wire.call("GET", target, "", b"").expect("an answer");
        assert_eq!(reply.problem(), expected, "{target}");
    }
    // The answer to HEAD has no body. Otherwise the next answer on the connection would be garbled.
    wire.send(b"HEAD /nothing HTTP/1.1\r\nhost: localhost\r\n\r\n").expect("sent");
    wire.send(b"HEAD /v1/kv/k HTTP/1.1\r\nhost: localhost\r\n\r\n").expect("sent");
    wire.send(b"GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n").expect("sent");
    let mut statuses = Vec::new();
    for _ in 0..3 {
        let mut reply = wire.receive_head().expect("an answer");
        if statuses.len() == 2 {
            wire.receive_body(&mut reply).expect("a body");
            assert_eq!(reply.body, b"alive");
        }
        statuses.push(reply.status);
    }
    assert_eq!(statuses, [404, 404, 200]);
}

#[test]
fn a_key_ends_with_its_session() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    let mut call = |method: &str, target: &str, body: &str| {
        wire.call(method, target, "", body.as_bytes()).expect("an answer")
    };
    let session = call("POST", "/v1/sessions", r#"{"ttl_ms":60000}"#).json()["session"].clone();
    let put = json!({ "value": "here", "session": session }).to_string();
    assert_eq!(call("PUT", "/v1/kv/shop", &put).status, 200);
    assert_eq!(call("GET", "/v1/kv/shop", "").json()["value"], "here");
    assert_eq!(call("DELETE", &format!("/v1/sessions/{session}"), "").status, 200);
    assert_eq!(call("GET", "/v1/kv/shop", "").status, 404);
    let refused = call("PUT", "/v1/kv/shop", &put);
    assert_ne!(refused.status, 200, "the session has ended");
}

#[test]
fn an_oversized_body_is_refused_and_keeps_the_connection() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    let large = vec![b'x'; (4 << 20) + 1];
    let raw = "content-type: application/octet-stream\r\n";
    let alive = |wire: &mut RawHttp, after: &str| {
        let reply = wire.call("GET", "/livez", "", b"").expect(after);
        assert_eq!(reply.status, 200, "{after}");
    };
    let reply = wire.call("PUT", "/v1/kv/k", raw, &large).expect("an answer");
    assert_eq!(reply.problem(), failed(413, "too_large"));
    alive(&mut wire, "a body beyond the limit");
    // Also if the server knows the answer before it has read the body.
    let half = vec![b'x'; 2 << 20];
    for target in ["/nothing", "/v1/kv/k?nonsense=1", "/v1/kv/k%FF"] {
        let reply = wire.call("PUT", target, raw, &half).expect("an answer");
        assert!(reply.problem().is_some(), "{target}");
        alive(&mut wire, target);
    }
    let reply = wire.call("PUT", "/v1/kv/k", raw, &half).expect("an answer");
    assert_eq!(reply.problem(), failed(413, "too_large"), "a value above 1 MiB");
    alive(&mut wire, "a value beyond the limit");
    let key = "k".repeat((4 << 10) + 1);
    for method in ["GET", "PUT", "DELETE"] {
        let target = format!("/v1/kv/{key}");
        let reply = wire.call(method, &target, "", br#"{"value":"v"}"#).expect("an answer");
        assert_eq!(reply.problem(), failed(413, "too_large"), "{method}");
    }
    // The largest key and value are accepted, also with binary content.
    let key = "%2F".repeat(4 << 10);
    let value = vec![0xFF; 1 << 20];
    let target = format!("/v1/kv/{key}");
    let reply = wire.call("PUT", &target, raw, &value).expect("an answer");
    assert_eq!(reply.status, 200, "{:?}", reply.json());
    for accept in ["application/octet-stream", "Application/Octet-Stream;q=1, */*;q=0.1"] {
        let reply = wire.call("GET", &target, &format!("accept: {accept}\r\n"), b"");
        let reply = reply.expect("an answer");
        assert_eq!((reply.body == value, reply.header("quorate-version")), (true, Some("1")));
    }
    // An invalid chunk is a bad request, not an oversized body.
    let head =
        b"PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\nZZ\r\n";
    wire.send(head).expect("sent");
    let reply = wire.receive().expect("an answer");
    assert_eq!(reply.problem(), failed(400, "bad_request"));
}

#[test]
fn a_web_page_cannot_change_anything() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    let page = "origin: http://elsewhere.example\r\n";
    // A large body, which arrives after the headers. The server reads it before it answers.
    let body = vec![b'x'; 2 << 20];
    for (method, target) in
        [("POST", "/v1/keyring/plain"), ("PUT", "/v1/kv/k"), ("DELETE", "/v1/kv/k")]
    {
        let reply = wire.call(method, target, page, &body).expect("an answer");
        assert_eq!(reply.problem(), failed(403, "forbidden"), "{method} {target}");
    }
    assert_eq!(wire.call("GET", "/v1/cluster", page, b"").expect("an answer").status, 200);
}

#[test]
fn pipelined_requests_are_answered_in_order() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    for n in 0..50 {
        let body = json!({ "value": n.to_string() }).to_string();
        wire.ask("PUT", "/v1/kv/p", "", body.as_bytes()).expect("sent");
        wire.ask("GET", "/v1/kv/p", "", b"").expect("sent");
        wire.ask("GET", "/v1/kv/p?x=1", "", b"").expect("sent");
    }
    for n in 0..50 {
        assert_eq!(wire.receive().expect("an answer").json()["version"], n + 1);
        assert_eq!(wire.receive().expect("an answer").json()["value"], n.to_string());
        assert_eq!(wire.receive().expect("an answer").status, 400);
    }
}

#[test]
fn a_deadline_is_kept_and_capped() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    let put = |wire: &mut RawHttp, deadline: &str| -> Reply {
        let head = format!("quorate-deadline-ms: {deadline}\r\n");
        wire.call("PUT", "/v1/kv/k", &head, br#"{"value":"v"}"#).expect("an answer")
    };
    for more in ["60000", "60001", "18446744073709551616", "99999999999999999999999999"] {
        assert_eq!(put(&mut wire, more).status, 200, "{more}");
    }
    // With a deadline of zero the write is proposed, but its outcome is unknown. A paused node may
    // answer `deadline` first.
    let late = |code: &str| Some((504, code.to_owned(), "unknown".to_owned()));
    let problem = wait_until(PATIENCE, || {
        Some(put(&mut wire, "0").problem()).filter(|problem| *problem != late("deadline"))
    });
    assert_eq!(problem, Some(late("indeterminate")));
}

#[test]
fn sessions_report_their_ttl_and_the_outcome_of_retries() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    let mut post = |method: &str, target: &str, head: &str, body: &str| {
        wire.call(method, target, head, body.as_bytes()).expect(target)
    };
    // The answer has the granted TTL, not the requested one.
    let short = post("POST", "/v1/sessions", "", r#"{"ttl_ms":1}"#).json();
    assert_eq!(short["ttl_ms"], 1_000, "{short}");
    let opened = post("POST", "/v1/sessions", "", r#"{"ttl_ms":60000}"#).json();
    let session = opened["session"].as_u64().expect("a session");
    let path = format!("/v1/sessions/{session}");
    let kept = post("POST", &format!("{path}/keepalive"), "", "").json();
    assert_eq!((&kept["session"], &kept["ttl_ms"]), (&session.into(), &60_000.into()), "{kept}");
    assert_eq!(kept["remaining_ms"], 60_000, "{kept}");

    let tag = |seq: u64| format!("quorate-session: {session}\r\nquorate-seq: {seq}\r\n");
    let first = post("PUT", "/v1/kv/k", &tag(1), r#"{"value":"v"}"#).json();
    // A failed call does not use up its number.
    let refused = post("PUT", "/v1/kv/k", &tag(2), r#"{"value":5}"#);
    assert_eq!(refused.problem(), failed(400, "bad_request"));
    assert_eq!(post("PUT", "/v1/kv/k", &tag(2), r#"{"value":"w"}"#).status, 200);
    let again = post("PUT", "/v1/kv/k", &tag(1), r#"{"value":"v"}"#).json();
    assert_eq!(again["mod_revision"], first["mod_revision"]);
    let reused = post("DELETE", "/v1/kv/k", &tag(1), "");
    assert_eq!(reused.problem(), failed(422, "seq_reused"));
    let acked = format!("{}quorate-acked: 2\r\n", tag(3));
    assert_eq!(post("PUT", "/v1/kv/k", &acked, r#"{"value":"x"}"#).status, 200);
    let unknown = |status: u16, code: &str| Some((status, code.to_owned(), "unknown".to_owned()));
    let forgotten = post("PUT", "/v1/kv/k", &tag(1), r#"{"value":"v"}"#);
    assert_eq!(forgotten.problem(), unknown(409, "seq_forgotten"));

    assert_eq!(post("DELETE", &path, "", "").json()["closed"], true);
    assert_eq!(
        post("DELETE", &path, "", "").json()["closed"],
        false,
        "the session was closed before"
    );
    let kept = post("POST", &format!("{path}/keepalive"), "", "");
    assert_eq!(kept.problem(), unknown(410, "session_expired"));
    let gone = post("PUT", "/v1/kv/k", &tag(4), r#"{"value":"y"}"#);
    assert_eq!(gone.problem(), unknown(410, "session_expired"));
    assert_eq!(post("GET", "/v1/kv/k", "", "").json()["value"], "x");
}

#[test]
fn every_key_has_a_path() {
    let cluster = single_node();
    let mut wire = wire(&cluster);
    for (written, read) in [
        ("/v1/kv/a%2Fb", "a/b"),
        ("/v1/kv/a+b", "a+b"),
        ("/v1/kv/%25", "%"),
        ("/v1/kv/%3F%23", "?#"),
        ("/v1/kv/%00", "\0"),
        ("/v1/kv/..", ".."),
        ("/v1/kv/%C3%A4", "ä"),
        ("/v1/kv/cas", "cas"),
        ("/v1/kv/w6Q?key_encoding=base64url", "w6Q"),
        ("/v1/kv/_w?key_encoding=base64url", "_w"),
    ] {
        let value = json!({ "value": written }).to_string();
        let reply = wire.call("PUT", written, "", value.as_bytes()).expect("an answer");
        assert_eq!(reply.status, 200, "{written}");
        let item = wire.call("GET", written, "", b"").expect("an answer").json();
        assert_eq!(item["key"], read, "{written}");
    }
    // The last two keys are base64url. The first of them is the same key as `ä`.
    let page = wire.call("GET", "/v1/kv", "", b"").expect("an answer").json();
    let items = page["items"].as_array().expect("items");
    assert_eq!(items.len(), 9, "{page}");
    // A key that is not UTF-8 has its encoding in the answer.
    let binary = items.iter().find(|item| item["key"] == "_w").expect("it is listed");
    assert_eq!(binary["key_encoding"], "base64url", "{binary}");
    assert!(items.iter().filter(|item| item["key_encoding"].is_null()).count() == 8, "{page}");
}

#[test]
fn any_node_serves_session_and_bounded_reads() {
    with_stable_leader(&ClusterOptions::default(), |cluster, leader| {
        let mut wires: Vec<RawHttp> =
            (0..cluster.len()).map(|node| wire_to(cluster, node)).collect();
        for turn in 0..20 {
            let body = json!({ "value": turn.to_string() }).to_string();
            let put = wires[leader]
                .call("PUT", "/v1/kv/k", "", body.as_bytes())
                .expect("an answer")
                .settled()?;
            let seen = &put.json()["meta"]["revision"];
            for (node, wire) in wires.iter_mut().enumerate() {
                let bounded = |missing: u64| format!("bounded&max_age_ms=0&max_entries={missing}");
                let found =
                    wire.call("GET", &format!("/v1/kv/k?consistency={}", bounded(9)), "", b"");
                assert_eq!(
                    found.expect("an answer").settled()?.json()["meta"]["node"],
                    cluster.id(node)
                );
                for level in [format!("session&session={seen}"), bounded(0)] {
                    let target = format!("/v1/kv/k?consistency={level}");
                    let found =
                        wire.call("GET", &target, "", b"").expect("an answer").settled()?.json();
                    assert_eq!(found["value"], turn.to_string(), "node {node}, {level}: {found}");
                    assert_eq!(found["meta"]["node"], cluster.id(node), "the node answers itself");
                }
            }
        }
        Ok(())
    });
}

#[test]
fn reads_report_their_revision_also_for_absent_keys() {
    with_stable_leader(&ClusterOptions::default(), |cluster, leader| {
        // A follower learns of a commit later than the leader, so its own status may be older than
        // the answer.
        let [mut leader, mut follower] =
            [leader, (leader + 1) % 3].map(|node| wire_to(cluster, node));
        let raw = "accept: application/octet-stream\r\n";
        for (method, status) in [("PUT", 200), ("DELETE", 404)].repeat(20) {
            let done = leader
                .call(method, "/v1/kv/k", "", br#"{"value":"v"}"#)
                .expect("an answer")
                .settled()?;
            let revision = done.json()["meta"]["revision"].as_u64().expect("a revision");
            for head in ["", raw] {
                let read =
                    follower.call("GET", "/v1/kv/k", head, b"").expect("an answer").settled()?;
                assert_eq!(read.status, status);
                let reported =
                    read.header("quorate-revision").and_then(|text| text.parse::<u64>().ok());
                assert!(reported >= Some(revision), "{reported:?} after {revision}");
                let meta = read.json()["meta"]["revision"].as_u64();
                assert!(read.body == b"v" || meta >= reported, "{meta:?} after {revision}");
            }
        }
        Ok(())
    });
}

#[test]
fn an_answer_has_all_changes_up_to_its_revision() {
    let cluster = single_node();
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let stop = SetOnDrop(&is_over);
        let write = |key: String| {
            let mut wire = wire(&cluster);
            let mut revisions = Vec::new();
            while !is_over.load(Relaxed) {
                let put = wire.call("PUT", &format!("/v1/kv/{key}"), "", br#"{"value":"v"}"#);
                let put = put.expect("an answer").json();
                assert_eq!(put["meta"]["revision"], put["mod_revision"], "{put}");
                revisions.push(put["mod_revision"].as_u64().expect("a revision"));
            }
            (key, revisions)
        };
        let writers: Vec<_> = (0..6).map(|n| scope.spawn(move || write(format!("x{n}")))).collect();
        let mut wire = wire(&cluster);
        let reads = (0..600).map(|n| {
            let level = ["linearizable", "local", "lease"][n % 3];
            let target = ["/v1/kv?prefix=x&consistency=", "/v1/kv/x1?consistency="][n % 2];
            wire.call("GET", &format!("{target}{level}"), "", b"").expect("an answer")
        });
        let reads: Vec<Reply> = reads.collect();
        drop(stop);
        let written: BTreeMap<String, Vec<u64>> =
            writers.into_iter().map(|writer| writer.join().expect("no panic")).collect();
        for read in reads {
            let body = read.json();
            let revision = body["meta"]["revision"].as_u64().expect("a revision");
            assert_eq!(read.header("quorate-revision"), Some(revision.to_string().as_str()));
            let one = [body.clone()];
            for item in body["items"].as_array().map_or(&one[..], Vec::as_slice) {
                let Some(key) = item["key"].as_str() else { continue };
                let Some(found) = item["mod_revision"].as_u64() else { continue };
                let missed = written[key].iter().find(|at| (found + 1..=revision).contains(at));
                assert_eq!(missed, None, "{key} at {revision} is of {found}");
            }
        }
    });
}

#[test]
fn a_client_that_forbids_forwarding_is_redirected_to_the_leader() {
    with_stable_leader(&ClusterOptions::default(), |cluster, leader| {
        let mut follower = wire_to(cluster, (leader + 1) % 3);
        let leading = cluster.client(leader);
        let never = "quorate-forward: never\r\n";
        let there = cluster.api_address(leader);
        // Gossip may deliver the API address of the leader some time after its node id.
        cluster.until(|| {
            let info = follower.call("GET", "/v1/cluster", "", b"").ok()?.json();
            info["meta"]["leader_api"].is_string().then_some(())
        });
        let call = |wire: &mut RawHttp, method: &str, target: &str, head: &str, body: &str| {
            let reply = wire.call(method, target, head, body.as_bytes()).expect("an answer");
            leading.still_leads()?;
            reply.settled()
        };
        for (method, body) in [("GET", ""), ("PUT", r#"{"value":"v"}"#), ("DELETE", "")] {
            let target = "/v1/kv/a%2Fb?key_encoding=utf8";
            let reply = call(&mut follower, method, target, never, body)?;
            assert_eq!(reply.problem(), failed(421, "not_here"), "{method}");
            assert_eq!(reply.json()["leader_api"], there, "{method}");
            // The redirect keeps path and query.
            let location = format!("http://{there}{target}");
            assert_eq!(reply.header("location"), Some(location.as_str()), "{method}");
        }
        let behind_proxy = format!("{never}x-forwarded-proto: https\r\n");
        let reply = call(&mut follower, "GET", "/v1/kv/k", &behind_proxy, "")?;
        assert_eq!(reply.header("location"), Some(format!("https://{there}/v1/kv/k").as_str()));
        // Only the leader can serve dirty reads.
        let dirty = call(&mut follower, "GET", "/v1/kv/k?consistency=dirty", never, "")?;
        assert_eq!(dirty.problem(), failed(421, "not_here"));
        let mut wire = wire_to(cluster, leader);
        let reply = call(&mut wire, "PUT", "/v1/kv/k", never, r#"{"value":"v"}"#)?;
        assert_eq!(reply.status, 200, "the leader serves it");
        // A local read needs no leader.
        let read = "/v1/kv/none?consistency=local";
        let reply = call(&mut follower, "GET", read, never, "")?;
        assert_eq!(reply.problem(), failed(404, "key_not_found"));
        Ok(())
    });
}

#[test]
fn leader_changes_between_two_scrapes_are_counted() {
    let (cluster, leader) = three_nodes(&[]);
    let client = cluster.client(leader);
    let counted = || -> Option<u64> {
        let (_, page) = client.call("GET", "/metrics", None)?;
        let mut lines = page.as_str()?.lines();
        lines.find_map(|line| line.strip_prefix("quorate_leader_changes_total "))?.parse().ok()
    };
    let before = counted().expect("a count");
    // Two transfers between two scrapes.
    for to in [(leader + 1) % 3, leader] {
        transfer(&cluster, &client, to);
    }
    let both = wait_until(PATIENCE, || counted().filter(|count| *count >= before + 2));
    assert!(both.is_some(), "{:?} after {before}", counted());
}

#[test]
fn the_label_of_a_metric_is_escaped_once() {
    let name = r#"my "own" a\b"#.into();
    let (cluster, leader) = ready_cluster(ClusterOptions { name, ..ClusterOptions::of(1) });
    let mut wire = wire_to(&cluster, leader);
    for accept in ["", "accept: application/openmetrics-text\r\n"] {
        let page = wire.call("GET", "/metrics", accept, b"").expect("a response").body;
        let page = String::from_utf8_lossy(&page);
        assert!(page.contains(r#"cluster="my \"own\" a\\b""#), "{page}");
    }
}

/// Reads the stream at `path` until an event fulfils `enough`. Returns the ids of all events.
fn events(wire: &mut RawHttp, path: &str, enough: impl Fn(&Value) -> bool) -> Vec<String> {
    wire.ask("GET", path, "", b"").expect("sent");
    assert_eq!(wire.receive_head().expect("an answer").status, 200);
    let mut ids = Vec::new();
    let begun = now();
    // Keep-alive comments never end, so the loop needs a deadline.
    while now() - begun < PATIENCE {
        let line = wire.line().expect("the stream continues");
        match line.split_once(": ") {
            Some(("id", id)) => ids.push(id.to_owned()),
            Some(("data", data)) if enough(&serde_json::from_str(data).expect("JSON")) => {
                return ids;
            }
            // Chunk lengths and empty lines.
            _ => {}
        }
    }
    panic!("the event did not come: {ids:?}");
}

#[test]
fn requests_need_the_token_that_permits_them() {
    let all = "a token for everything";
    let read = "a token for reading";
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("q.toml");
    let text = format!("[api]\ntoken = '{all}'\nread_token = '{read}'\n");
    std::fs::write(&file, text).expect("a file");
    let flags = vec!["--config".to_owned(), file.display().to_string()];
    let options = ClusterOptions { nodes: 1, flags, ..ClusterOptions::default() };
    let cluster = Cluster::start(options).expect("the process starts");
    let ready = wait_until(PATIENCE, || {
        let mut wire = RawHttp::connect(cluster.api_address(0)).ok()?;
        (wire.call("GET", "/readyz", "", b"").ok()?.status == 200).then_some(wire)
    });
    let mut wire = ready.unwrap_or_else(|| panic!("no probe answers: {}", cluster.logs()));
    let mut status = |method, scheme: &str, token: &str| {
        let header = format!("authorization: {scheme} {token}\r\n");
        let header = if token.is_empty() { String::new() } else { header };
        let body = if method == "PUT" { br#"{"value":"v"}"#.as_slice() } else { b"" };
        wire.call(method, "/v1/kv/k", &header, body).expect("an answer").status
    };
    for wrong in ["", "a token for nothing!!!", "a token for readin"] {
        assert_eq!((status("GET", "Bearer", wrong), status("PUT", "Bearer", wrong)), (401, 401));
    }
    assert_eq!((status("PUT", "Bearer", read), status("PUT", "bearer", all)), (401, 200));
    assert_eq!((status("GET", "Bearer", read), status("GET", "Basic", all)), (200, 401));
    // More than the sockets buffer, so the client still sends when the node knows its answer.
    let large = vec![b'v'; 8 << 20];
    assert_eq!(wire.call("PUT", "/v1/kv/k", "", &large).expect("an answer").status, 401);
    // A client that asks first gets the refusal instead of `100 Continue`.
    let head = "PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\nexpect: 100-continue\r\n\r\n";
    wire.send(head.as_bytes()).expect("it is sent");
    assert_eq!(wire.receive().expect("an answer").status, 401);
}

#[test]
fn the_dashboard_is_one_page_that_loads_nothing_from_elsewhere() {
    let cluster = single_node();
    let page = wire(&cluster).call("GET", "/", "", b"").expect("an answer");
    assert_eq!((page.status, page.header("content-type")), (200, Some("text/html; charset=utf-8")));
    let policy = page.header("content-security-policy").expect("a policy");
    assert!(policy.contains("default-src 'none'") && policy.contains("connect-src 'self'"));
    let text = String::from_utf8(page.body).expect("text");
    assert!(!text.contains("src=") && !text.contains("innerHTML"), "it writes names as text only");
}

#[test]
fn changes_of_keys_are_streamed_and_can_be_resumed_at_another_node() {
    let (cluster, node) = three_nodes(&[]);
    let client = cluster.client(node);
    let connect = |node| wire_to(&cluster, node);
    let is = |event: &Value, key: &str| event["type"] == "set" && event["key"] == key;
    let watched = events(&mut connect(node), "/v1/watch", |event| {
        // The stream has begun, so it shows these writes.
        if event["type"] == "watching" {
            client.put_with_retry("config/a", "1");
            client.put_with_retry("other", "1");
        }
        is(event, "config/a")
    });
    let path = format!("/v1/watch?prefix=config/&after={}", watched.last().expect("an id"));
    client.put_with_retry("config/b", "2");
    let later = events(&mut connect((node + 1) % 3), &path, |event| {
        assert!(!is(event, "other") && !is(event, "config/a"), "{event}");
        is(event, "config/b") && event["value"] == "2"
    });
    assert!(later.len() >= 2, "{later:?}");
}

#[test]
fn a_watch_at_a_node_that_is_cut_off_ends_so_that_the_client_asks_another_one() {
    let (mut cluster, node) = three_nodes(&[]);
    let mut wire = wire_to(&cluster, node);
    wire.ask("GET", "/v1/watch", "", b"").expect("it is sent");
    assert_eq!(wire.receive_head().expect("the stream begins").status, 200);
    cluster.kill((node + 1) % 3);
    cluster.kill((node + 2) % 3);
    // The last chunk of the stream is empty.
    cluster.until(|| (wire.line().expect("the stream ends") == "0").then_some(()));
}

#[test]
fn events_are_streamed_and_can_be_resumed_after_any_event() {
    let (cluster, node) = three_nodes(&[]);
    let connect = || wire_to(&cluster, node);
    let client = cluster.client(node);
    // Transfers leadership to another node and back, so that this node reports a new leadership.
    let begin_to_lead = || {
        for to in [(node + 1) % 3, node] {
            transfer(&cluster, &client, to);
        }
    };
    let leads = |event: &Value| event["type"] == "became_leader" && event["term"].is_u64();
    begin_to_lead();
    let ids = events(&mut connect(), "/v1/events?after=0", leads);
    // A client that resumes gets the following events, also future ones.
    let last = ids.last().expect("there was one");
    let next = std::thread::scope(|scope| {
        let reading =
            scope.spawn(|| events(&mut connect(), &format!("/v1/events?after={last}"), leads));
        begin_to_lead();
        reading.join().expect("no panic")
    });
    assert!(next.first() == Some(last) && next.len() > 1, "{next:?} behind {last}");
    // For an id of another node, the stream reports missed events, and then all stored events.
    let is_missed = |event: &Value| event["type"] == "missed";
    assert_eq!(events(&mut connect(), "/v1/events?after=elsewhere-1-7", is_missed), ids[..1]);
    assert_eq!(events(&mut connect(), "/v1/events?after=elsewhere-1-7", leads), ids);
}

#[test]
fn can_stop_needs_a_remaining_quorum_and_read_only_needs_data() {
    let (mut cluster, leader) = three_nodes(&[]);
    let dead = (leader + 1) % 3;
    let asked = cluster.client((leader + 2) % 3);
    let ids = [leader, dead].map(|node| cluster.id(node).to_owned());
    let wait = |node: &str, wanted: &dyn Fn(&Value) -> bool| {
        let response = wait_until(PATIENCE, || {
            let (_, response) = asked.call("GET", &format!("/v1/can-stop/{node}"), None)?;
            wanted(&response).then_some(())
        });
        assert!(response.is_some(), "{node}: {:?}", asked.call("GET", "/v1/can-stop/n1", None));
    };
    let may = |response: &Value| response["can_stop"] == true && response["because"] == json!([]);
    wait(&ids[0], &may);
    assert_eq!(asked.call("GET", "/v1/can-stop/n9", None).expect("an answer").0, 404);
    for query in ["", "?max_lag=1MiB"] {
        let path = format!("/read-only{query}");
        wait_until(PATIENCE, || asked.probe(&path).then_some(())).expect("it has the data");
    }
    assert_eq!(asked.call("GET", "/read-only?max_lag=much", None).expect("an answer").0, 400);
    cluster.kill(dead);
    wait(&ids[0], &|response| {
        let because = response["because"][0].as_str().unwrap_or_default();
        response["can_stop"] == false && because.contains(&ids[1])
    });
    // A dead node can always stop.
    wait(&ids[1], &may);
}
