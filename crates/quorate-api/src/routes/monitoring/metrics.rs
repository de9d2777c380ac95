//! `/metrics`: the metrics of this node, for Prometheus and other collectors.

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};

use crate::app::App;
use crate::metrics::legacy_text_format::plain_text;

/// `GET /metrics`
pub(crate) async fn metrics(State(app): State<App>, headers: HeaderMap) -> Response {
    in_accepted_format(app.metrics.page(&app.node).await, &headers)
}

/// The response for a page in the `OpenMetrics` format.
pub(crate) fn in_accepted_format(text: String, headers: &HeaderMap) -> Response {
    if !accepts_open_metrics(headers) {
        let kind = "text/plain; version=0.0.4; charset=utf-8";
        return ([(header::CONTENT_TYPE, kind)], plain_text(&text)).into_response();
    }
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, kind)], text).into_response()
}

fn accepts_open_metrics(headers: &HeaderMap) -> bool {
    let mut accepted = headers.get_all(header::ACCEPT).iter().filter_map(|kind| kind.to_str().ok());
    accepted.any(|kinds| kinds.to_ascii_lowercase().contains("application/openmetrics-text"))
}
