//! TTLs in the HTTP API and in `quoratectl`.

use serde_json::json;

use super::{HOUR_MS, hours_left, put_for_hours};
use crate::common::{ctl, single_node};

#[test]
fn each_write_takes_a_ttl() {
    let cluster = single_node();
    let client = cluster.client(0);
    let raw = client.clone().with_header("content-type", "application/octet-stream");
    let in_query = |hours| format!("/v1/kv/k?ttl_ms={}", hours * HOUR_MS);
    let swap = |hours| json!({ "expected": "v", "value": "v", "ttl_ms": hours * HOUR_MS });
    let txn = json!({ "then": [{ "set": { "key": "k", "value": "v", "ttl_ms": 4 * HOUR_MS } }] });
    put_for_hours(&client, "k", 1);
    for (client, method, path, body, status, hours) in [
        (&client, "PUT", "/v1/kv/k?ttl_ms=5", json!({ "value": "v", "ttl_ms": 6 }), 400, Some(1)),
        (&client, "PUT", "/v1/kv/k?ttl_ms=5", json!({ "value": "v", "session": 6 }), 400, Some(1)),
        (
            &client,
            "POST",
            "/v1/kv/k/cas",
            json!({ "expected": "v", "value": null, "ttl_ms": 6 }),
            400,
            Some(1),
        ),
        (&raw, "PUT", &in_query(2), json!(7), 200, Some(2)),
        (&client, "PUT", &in_query(3), json!({ "value": "v" }), 200, Some(3)),
        (&client, "POST", "/v1/txn", txn, 200, Some(4)),
        (&client, "POST", "/v1/kv/k/cas", swap(5), 200, Some(4)),
        (&client, "PUT", "/v1/kv/k", json!({ "value": "v" }), 200, None),
        (&client, "POST", "/v1/kv/k/cas", swap(6), 200, None),
    ] {
        let response = client.call_with_retry(method, path, Some(&body));
        assert_eq!(
            (response.0, hours_left(client, "k")),
            (status, hours),
            "{path} {body}: {response:?}"
        );
    }
    for (key, field, absent) in
        [("a", "expected", json!(null)), ("b", "expected_revision", json!(0))]
    {
        let create = json!({ field: absent, "value": "v", "ttl_ms": 7 * HOUR_MS });
        client.call_with_retry("POST", &format!("/v1/kv/{key}/cas"), Some(&create));
        assert_eq!(hours_left(&client, key), Some(7), "{field}");
    }
    assert_eq!(client.call_with_retry("GET", "/v1/ttl/absent", None).1["code"], "key_not_found");
    assert_eq!(client.metric("quorate_expiry_lag_seconds", ""), Some(0.0));
}

#[test]
fn quoratectl_sets_and_shows_a_ttl() {
    let cluster = single_node();
    let kv =
        |arguments: &[&str]| ctl(&[&["--api", cluster.api_address(0), "kv"], arguments].concat());
    for (flags, shown) in
        [(&["--ttl", "150m"][..], "2h "), (&["--ttl", "5400"], "1h "), (&[], "none")]
    {
        assert_eq!(kv(&[&["put", "code/7", "v"], flags].concat()), (0, String::new()));
        let (code, text) = kv(&["ttl", "code/7"]);
        assert!(code == 0 && text.starts_with(shown), "{text}");
    }
    let (code, text) = kv(&["put", "absent", "v", "--ttl", "0"]);
    assert!(code != 0 && text.contains("between 1 ms and ten years"), "{text}");
    assert_eq!(kv(&["ttl", "absent"]).0, 1);
}
