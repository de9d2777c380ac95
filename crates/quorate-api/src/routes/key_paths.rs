//! Lets a path spell the slashes of a key, as in `/v1/kv/product/tea`.

use axum::Router;
use axum::extract::Request;
use axum::http::Uri;
use axum::middleware::map_request;

/// Routes a request that matches none of `routes` once more, with its key as a single segment. A wildcard can't do
/// this, because `/cas` may follow the key.
pub(super) fn with_slashes_in_keys(routes: Router) -> Router {
    let second_try = Router::new().fallback_service(routes.clone()).layer(map_request(rewrite));
    routes.fallback_service(second_try)
}

async fn rewrite(mut request: Request) -> Request {
    if let Some(uri) = with_encoded_key(request.uri()) {
        *request.uri_mut() = uri;
    }
    request
}

pub(super) fn with_encoded_key(uri: &Uri) -> Option<Uri> {
    let (route, rest) = uri.path().strip_prefix("/v1/")?.split_once('/')?;
    let (key, action) = match (route, rest.strip_suffix("/cas")) {
        // With any method, so that a compare-and-swap that is sent as a PUT doesn't write another key.
        ("kv", Some(key)) => (key, "/cas"),
        ("kv" | "ttl", _) => (rest, ""),
        _ => return None,
    };
    // `product/` is more likely meant as a prefix, or is `product/$ID` with an empty variable.
    if key.split('/').any(str::is_empty) {
        return None;
    }
    let key = key.replace('/', "%2F");
    let query = uri.query().map_or_default(|query| format!("?{query}"));
    format!("/v1/{route}/{key}{action}{query}").parse().ok()
}
