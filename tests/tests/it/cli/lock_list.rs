//! `quoratectl locks`.

use serde_json::json;

use super::foreign_responses::server;
use crate::common::{ctl_at, ctl_json, ctl_ok, single_node};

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
