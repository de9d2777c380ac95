//! `/v1/watch`: the changes of keys as a stream, which a client can resume at any node.

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use futures_util::stream::{once, unfold};
use quorate::parts::{Link as _, Query, ReadLevel};
use quorate::{Failure, KeyChange, Node, Seen, Watched};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::app::App;
use crate::http::encoding::{KeyEncoding, key_of, key_text, text_of};
use crate::http::params::query;
use crate::http::problem::Problem;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct WatchQuery {
    prefix: String,
    /// The `id` of the last event that the client has received, or a revision.
    after: Option<String>,
    key_encoding: KeyEncoding,
}

/// `GET /v1/watch`
pub(crate) async fn stream(
    State(app): State<App>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let WatchQuery { prefix, after, key_encoding } = query(&app, &uri)?;
    let prefix = key_of(&app, prefix, key_encoding)?;
    // Browsers send this header when they reconnect.
    let last = headers.get("last-event-id").and_then(|id| id.to_str().ok().map(str::to_owned));
    let state = app.node.state();
    if app.node.config().cluster.witness {
        return Err(Problem::of_failure(&app, &Failure::Behind));
    }
    let seen: Seen = match last.or(after) {
        None => {
            let newest = state.read_at(Query::Revision, ReadLevel::Linearizable).await;
            let (_, revision) = newest.map_err(|error| Problem::from_read_error(&app, &error))?;
            revision.into()
        }
        Some(after) => after.parse().map_err(|_| {
            let detail = format!("after: `{after}` is neither a revision nor the id of an event");
            Problem::bad_request(&app, detail)
        })?,
    };
    let watch = state.link().watch(prefix, seen);
    // The first event tells the client that the watch has begun, and where it can resume.
    let first = Event::default()
        .id(watch.seen().to_string())
        .data(json!({ "type": "watching" }).to_string());
    // This node cannot report further changes once it stops or is partitioned. The stream ends then, so that the
    // client connects to another node.
    let node = app.node.clone();
    let ends = Box::pin(async move {
        tokio::select! {
            biased;
            () = node.stopping() => {}
            () = partitioned(&node) => {}
        }
    });
    let later = unfold((watch, ends), move |(mut watch, mut ends)| async move {
        let watched = tokio::select! {
            biased;
            () = &mut ends => return None,
            watched = watch.next() => watched?,
        };
        let event = Event::default().id(watch.seen().to_string());
        let event = event.data(describe(&watched, key_encoding).to_string());
        Some((Ok::<_, Infallible>(event), (watch, ends)))
    });
    let stream = once(ready(Ok(first))).chain(later);
    Ok(Sse::new(stream).keep_alive(KeepAlive::default()).into_response())
}

/// Returns when the node has known no leader for longer than an election takes.
async fn partitioned(node: &Node) {
    let mut seconds_without_leader = 0;
    while seconds_without_leader < PARTITIONED_AFTER_S {
        tokio::time::sleep(Duration::from_secs(1)).await;
        seconds_without_leader =
            if node.status().leader.is_none() { seconds_without_leader + 1 } else { 0 };
    }
}

fn describe(watched: &Watched, keys: KeyEncoding) -> Value {
    match watched {
        Watched::Changed(KeyChange { revision, key, value }) => {
            let (key, key_encoding) = key_text(key, keys);
            let mut event = json!({ "type": "deleted", "key": key, "revision": revision.0 });
            if key_encoding != KeyEncoding::Utf8 {
                event["key_encoding"] = json!(key_encoding);
            }
            if let Some(value) = value {
                let (value, encoding) = text_of(value);
                event["type"] = json!("set");
                event["value"] = json!(value);
                event["encoding"] = json!(encoding);
            }
            event
        }
        Watched::Gap { from, to } => json!({ "type": "gap", "from": from.0, "to": to.0 }),
        _ => json!({ "type": "unknown" }),
    }
}

/// A node that has known no leader for this many seconds is considered partitioned.
const PARTITIONED_AFTER_S: u32 = 5;
