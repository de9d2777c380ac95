//! `/v1/events`, `/v1/history` and `/metrics`: what this node has recorded.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::sse::{KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use futures_util::stream::{once, unfold};
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::http::meta::ok;
use crate::http::params::query;
use crate::http::problem::Problem;
use crate::metrics::event_buffer::missed;
use crate::metrics::load_history::{EVERY, Sample};
use crate::metrics::plain_text;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct EventsQuery {
    /// The `id` of the last event that the client has received; 0 for all stored events.
    after: Option<String>,
}

/// `GET /v1/events`
pub(crate) async fn events(
    State(app): State<App>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let EventsQuery { after } = query(&app, &uri)?;
    // Browsers send this header when they reconnect.
    let seen = headers.get("last-event-id").and_then(|id| id.to_str().ok().map(str::to_owned));
    let events = Arc::clone(&app.events);
    let newest = events.newest();
    let (from, first) = match seen.or(after) {
        None => (*newest.borrow(), None),
        Some(all) if all == "0" => (0, None),
        Some(seen) => match events.number(&seen) {
            Some(number) => (number, None),
            // From another node or an earlier boot: the events since then are unknown.
            None => (0, Some(missed(None))),
        },
    };
    let first = match first {
        Some(missed) => events.event_with_id(from).data(missed.to_string()),
        None => events.event_with_id(from),
    };
    let readers = (from, newest, Box::pin(app.node.stopping()));
    let later = unfold(readers, move |(seen, mut newest, mut stopping)| {
        let events = Arc::clone(&events);
        async move {
            loop {
                newest.mark_unchanged();
                if let Some((number, event)) = events.next(seen) {
                    return Some((Ok::<_, Infallible>(event), (number, newest, stopping)));
                }
                tokio::select! {
                    biased;
                    // The stream ends, so that the client connects to another node.
                    () = &mut stopping => return None,
                    changed = newest.changed() => changed.ok()?,
                }
            }
        }
    });
    let stream = once(ready(Ok(first))).chain(later);
    Ok(Sse::new(stream).keep_alive(KeepAlive::default()).into_response())
}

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

/// `GET /metrics`
pub(crate) async fn metrics(State(app): State<App>, headers: HeaderMap) -> Response {
    let text = app.metrics.page(&app.node).await;
    let accepts = headers.get_all(header::ACCEPT).iter().filter_map(|kind| kind.to_str().ok());
    let mut accepts = accepts.map(str::to_ascii_lowercase);
    if !accepts.any(|kinds| kinds.contains("application/openmetrics-text")) {
        let kind = "text/plain; version=0.0.4; charset=utf-8";
        return ([(header::CONTENT_TYPE, kind)], plain_text(&text)).into_response();
    }
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, kind)], text).into_response()
}
