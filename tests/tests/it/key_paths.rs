//! Keys with slashes in the paths of the HTTP API.

use serde_json::json;

use crate::common::single_node;

#[test]
fn every_route_of_a_key_takes_its_slashes() {
    let cluster = single_node();
    let client = cluster.client(0);
    for (plain, encoded) in
        [("product/tea", "product%2Ftea"), ("a/cas/%252F%2Fb", "a%2Fcas%2F%252F%2Fb")]
    {
        let path = format!("/v1/kv/{plain}");
        client.call_with_retry(
            "PUT",
            &format!("{path}?ttl_ms=600000"),
            Some(&json!({"value": "1"})),
        );
        let (_, left) = client.call_with_retry("GET", &format!("/v1/ttl/{plain}"), None);
        assert!(left["ttl_ms"].is_u64(), "{left}");
        let swap = json!({"expected": "1", "value": "2"});
        client.call_with_retry("POST", &format!("{path}/cas"), Some(&swap));
        for key in [plain, encoded] {
            assert_eq!(
                client.call_with_retry("GET", &format!("/v1/kv/{key}"), None).1["value"],
                "2"
            );
        }
        client.call_with_retry("DELETE", &path, None);
        assert_eq!(client.call_with_retry("GET", &path, None).1["code"], "key_not_found");
    }
}

#[test]
fn an_ambiguous_slash_must_be_encoded() {
    let cluster = single_node();
    let client = cluster.client(0);
    let value = json!({"value": "1"});
    for (key, refusal) in
        [("a/cas", 405), ("a/b/cas", 405), ("a/", 404), ("/a", 404), ("a//b", 404)]
    {
        assert_eq!(
            client.call_with_retry("PUT", &format!("/v1/kv/{key}"), Some(&value)).0,
            refusal,
            "{key}"
        );
        let path = format!("/v1/kv/{}", key.replace('/', "%2F"));
        client.call_with_retry("PUT", &path, Some(&value));
        assert_eq!(client.call_with_retry("GET", &path, None).1["key"], key);
    }
}
