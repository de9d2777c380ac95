//! Keys with a TTL over real links, HTTP and the command line. `external` has the tests with PostgreSQL, wrong clocks and
//! earlier releases, and the simulated services have those that depend on exact times.

pub(crate) mod calls;
mod http;
mod rate_limit;
mod touch;

use quorate_tests::Client;
use serde_json::json;

pub(crate) const HOUR_MS: u64 = 3_600_000;

/// Writes `key` with a TTL of so many `hours`.
#[track_caller]
pub(crate) fn put_for_hours(client: &Client, key: &str, hours: u64) {
    let body = json!({ "value": "v", "ttl_ms": hours * HOUR_MS });
    let (status, response) = client.call_with_retry("PUT", &format!("/v1/kv/{key}"), Some(&body));
    assert_eq!(status, 200, "{response}");
}

/// The TTL of an existing `key` in hours, rounded up.
#[track_caller]
pub(crate) fn hours_left(client: &Client, key: &str) -> Option<u64> {
    let (status, response) = client.call_with_retry("GET", &format!("/v1/ttl/{key}"), None);
    assert_eq!(status, 200, "{response}");
    response["ttl_ms"].as_u64().map(|ms| ms.div_ceil(HOUR_MS))
}
