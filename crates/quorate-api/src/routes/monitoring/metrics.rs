//! `/metrics`: the metrics of this node, for Prometheus and other collectors.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;

use crate::app::App;
use crate::metrics::format::Format;

/// `GET /metrics`
pub(crate) async fn metrics(State(app): State<App>, headers: HeaderMap) -> Response {
    app.metrics.page(&app.node, Format::accepted(&headers)).await
}
