//! `/v1/events`: the events of this node, as a stream of server-sent events.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use axum::response::sse::{KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use futures_util::stream::{once, unfold};
use serde::Deserialize;

use crate::app::App;
use crate::http::params::query;
use crate::http::problem::Problem;
use crate::metrics::event_buffer::missed;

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
    let (from, gap) = match seen.or(after) {
        None => (*newest.borrow(), None),
        Some(all) if all == "0" => (0, None),
        Some(seen) => match events.number(&seen) {
            Some(number) => (number, None),
            // From another node or an earlier boot: the events since then are unknown.
            None => (0, Some(missed(None))),
        },
    };
    let first = match gap {
        Some(gap) => events.event_with_id(from).data(gap.to_string()),
        None => events.event_with_id(from),
    };
    let cursor = (from, newest, Box::pin(app.node.stopping()));
    let later = unfold(cursor, move |(seen, mut newest, mut stopping)| {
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
