//! The routes for many keys.

use serde_json::{Value, json};

use crate::common::single_node;
use crate::ttl::{HOUR_MS, put_for_hours};

fn keys(page: &Value) -> Vec<&str> {
    let items = page["items"].as_array().expect("a list");
    items.iter().map(|item| item["key"].as_str().unwrap_or("absent")).collect()
}

#[test]
fn many_keys_are_paged_counted_read_and_deleted() {
    let cluster = single_node();
    let client = cluster.client(0);
    for key in ["a", "b/1", "b/2", "c"] {
        client.put_with_retry(key, "vv");
    }
    put_for_hours(&client, "b/3", 1);
    let get = |path| client.call_with_retry("GET", path, None).1;

    let last = get("/v1/kv?prefix=b/&reverse=true&limit=2");
    assert_eq!((keys(&last), &last["more"]), (vec!["b/3", "b/2"], &json!(true)));
    assert!(last["items"][0]["ttl_ms"].as_u64() > Some(HOUR_MS / 2));
    assert_eq!(last["items"][1].get("ttl_ms"), Some(&Value::Null));
    let rest = get("/v1/kv?prefix=b/&reverse=true&after=b/2");
    assert_eq!((keys(&rest), &rest["more"]), (vec!["b/1"], &json!(false)));
    assert_eq!(keys(&get("/v1/kv?reverse=true&limit=1&after=")), ["c"]);

    let count = get("/v1/count?prefix=b/");
    assert_eq!((&count["keys"], &count["bytes"]), (&json!(3), &json!(14)));

    let get_many = |keys: Value| {
        client.call_with_retry("POST", "/v1/get-many", Some(&json!({ "keys": keys })))
    };
    assert_eq!(keys(&get_many(json!(["c", "x", "a"])).1), ["c", "absent", "a"]);
    assert_eq!(get_many(json!(vec!["a"; 1_001])).0, 413);

    let binary = json!({ "keys": ["Yw"] });
    let (_, found) =
        client.call_with_retry("POST", "/v1/get-many?key_encoding=base64url", Some(&binary));
    assert_eq!(keys(&found), ["Yw"]);

    for path in ["/v1/kv", "/v1/kv?prefix=", "/v1/kv?prefix=b/&limit=1"] {
        assert_eq!(client.call_with_retry("DELETE", path, None).0, 400, "{path}");
    }
    let in_session =
        cluster.client(0).with_header("quorate-session", 1).with_header("quorate-seq", 1);
    assert_eq!(in_session.call_with_retry("DELETE", "/v1/kv?prefix=b/", None).0, 400);
    let condition = json!({ "fencing_token": 7 });
    assert_eq!(client.call_with_retry("DELETE", "/v1/kv?prefix=b/", Some(&condition)).0, 400);
    assert_eq!(client.call_with_retry("DELETE", "/v1/kv?prefix=b/", None).0, 200);
    assert_eq!(keys(&get("/v1/kv")), ["a", "c"]);

    client.put_with_retry("large", &"v".repeat(1 << 20));
    assert_eq!(get_many(json!(["large", "large"])).0, 413);
}
