//! `/metrics`: the metrics of this node, for Prometheus and other collectors.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;

use crate::app::App;
use crate::metrics::format::Format;

/// `GET /metrics`
pub(crate) async fn metrics(State(app): State<App>, headers: HeaderMap) -> Response {
    let format = Format::accepted(&headers);
    format.response(app.metrics.page(&app.node, format).await)
}
