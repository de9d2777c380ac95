//! `/v1/history`: the write load and the replication lag of the last minutes.

use axum::extract::State;
use axum::response::Response;
use serde::Serialize;

use crate::app::App;
use crate::http::meta::ok;
use crate::metrics::load_history::{EVERY, Sample};

#[derive(Debug, Serialize)]
struct HistoryBody {
    every_ms: u64,
    samples: Vec<Sample>,
}

/// `GET /v1/history`
pub(crate) async fn history(State(app): State<App>) -> Response {
    let samples = app.history.samples();
    ok(&app, HistoryBody { every_ms: quorate_core::millis(EVERY), samples })
}
