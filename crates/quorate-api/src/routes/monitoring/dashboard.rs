//! `/`: a page for browsers that shows the cluster. It uses the other routes of the API.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::{Request, header};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use serde_json::{Map, Value};
use tokio::task::JoinSet;

use crate::app::App;
use crate::routes::table;

/// The page needs no other file. Its scripts may only talk to this node.
const PAGE: &str = include_str!("dashboard.html");
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
                      connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'";

/// `GET /`
pub(crate) async fn page() -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, PAGE).into_response()
}

/// The routes below `/v1` that the page shows.
const PARTS: [&str; 9] = [
    "cluster",
    "members",
    "replication",
    "locks",
    "failover",
    "health",
    "merged",
    "history",
    "jobs",
];

/// Parts that need a leader are left out after this time.
const PART_MAX: Duration = Duration::from_millis(1_200);

/// `GET /v1/dashboard`: all parts in one response, so that they come from one node even behind a load balancer.
pub(crate) async fn view(State(app): State<App>) -> Json<Map<String, Value>> {
    let routes = TowerToHyperService::new(table().router.with_state(app));
    let mut parts = JoinSet::new();
    for name in PARTS {
        let part = fetch_part(routes.clone(), name);
        parts.spawn(async { tokio::time::timeout(PART_MAX, part).await.ok().flatten() });
    }
    Json(parts.join_all().await.into_iter().flatten().collect())
}

/// Calls `GET /v1/{name}` within this process. Returns the name and the response body, or `None` on any error.
async fn fetch_part(
    routes: TowerToHyperService<Router>,
    name: &'static str,
) -> Option<(String, Value)> {
    let request = Request::get(format!("/v1/{name}"))
        .header(header::ACCEPT, "application/json")
        .header("quorate-deadline-ms", "700")
        .body(Body::empty())
        .ok()?;
    let response = routes.call(request).await.ok()?;
    if !response.status().is_success() {
        return None;
    }
    let body = to_bytes(response.into_body(), usize::MAX).await.ok()?;
    Some((name.to_owned(), serde_json::from_slice(&body).ok()?))
}
