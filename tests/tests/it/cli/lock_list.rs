//! `quoratectl locks`.

use std::time::Duration;

use serde_json::json;

use super::foreign_responses::server;
use crate::common::{ctl_at, ctl_command, ctl_json, ctl_ok, single_node};

const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn the_list_shows_locks_as_text_and_hides_claims() {
    let cluster = single_node();
    let api = cluster.api_address(0);
    let body = json!({"ttl_ms": 600_000, "owner": "me\u{1b}"});
    for name in ["a%26b%0A", "another", "%00quorate-claim%2F1"] {
        let path = format!("/v1/locks/{name}/acquire");
        let (status, response) = cluster.client(0).call_with_retry("POST", &path, Some(&body));
        assert_eq!(status, 200, "{response}");
    }
    assert_eq!(ctl_json(api, "locks")["locks"].as_array().unwrap().len(), 2);
    let table = ctl_ok(api, "locks a&");
    assert_eq!(table.lines().count(), 2, "{table}");
    assert!(table.contains("\na&b\\n  ") && table.ends_with("me\\u{1b}\n"), "{table}");
}

#[test]
fn the_list_has_all_pages_and_never_loops() {
    let api = server(|request| {
        let is_last = request.contains("prefix=&after=a%26 ");
        let name = if is_last { "b" } else { "a&" };
        let page = json!({"locks": [{"name": name}], "more": !is_last, "meta": {"node": "a1"}});
        ("200 OK".to_owned(), page.to_string())
    });
    assert_eq!(ctl_json(&api, "locks")["locks"], json!([{"name": "a&"}, {"name": "b"}]));
    assert_eq!(ctl_at(&api, "locks a").0, 1);
}

#[test]
fn a_lock_names_its_holder_and_its_waiters_and_is_released_only_after_a_yes() {
    let cluster = single_node();
    let api = cluster.api_address(0);
    let path = "/v1/locks/a%2Fb/acquire";
    cluster.client(0).call_with_retry("POST", path, Some(&json!({"ttl_ms": 600_000})));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = quorate_client::Client::builder().cluster_name("test");
    let state = runtime.block_on(client.connect([cluster.cluster_address(0)])).unwrap().state();
    let lock = || ctl_json(api, "locks")["locks"][0].clone();
    for (before, owner) in ["second", "first"].into_iter().enumerate() {
        let state = state.owner(owner);
        runtime.spawn(async move { state.acquire_lock("a/b", HOUR, HOUR).await });
        cluster.until(|| (lock()["waiters"] == before + 1).then_some(()));
    }
    assert!(ctl_ok(api, "locks").ends_with("\na/b: awaited by second, first\n"));

    let release = |answer: &[u8]| ctl_command(api, "locks release a/b", answer).output().unwrap();
    let declined = release(b"\n");
    let shown = String::from_utf8_lossy(&declined.stderr);
    assert!(shown.contains("is held by 127.0.0.1 via n1/"), "{shown}");
    assert_eq!((declined.status.code(), &lock()["waiters"]), (Some(3), &json!(2)));
    assert!(release(b"y\n").status.success());
    assert_eq!((&lock()["owner"], &lock()["waiting"]), (&json!("second"), &json!(["first"])));
    let line = r#"breaking a lock lock="a/b" owner="127.0.0.1 via n1/"#;
    cluster.until(|| cluster.log(0).contains(line).then_some(()));
    assert_eq!(ctl_at(api, "locks release free --yes").0, 1);
    assert_eq!(ctl_json(api, "locks -- release")["locks"], json!([]));
}

#[test]
fn a_release_that_leaves_the_lock_held_fails() {
    let cluster = single_node();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = quorate_client::Client::builder().cluster_name("test");
    let client = runtime.block_on(client.connect([cluster.cluster_address(0)])).unwrap();
    let state = client.state().owner("me");
    runtime.block_on(state.acquire_lock("x", HOUR, HOUR)).unwrap().unwrap();
    let _guard = runtime.block_on(state.lock("x", HOUR)).unwrap();
    let (code, text) = ctl_at(cluster.api_address(0), "locks release x --yes");
    assert!(code != 0 && text.contains("still held"), "{text}");
}
