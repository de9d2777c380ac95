//! `/v1/watch`: the changes of keys as a stream, which a client can resume at any node.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::{once, unfold};
use quorate::Node;
use quorate::errors::Failure;
use quorate::parts::{ChangeSource as _, Query, ReadLevel};
use quorate::state::{Changes, KeyChange, Seen, Watched};
use quorate_dist_state::internal::{Backend, read_with_revision};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, timeout};

use crate::app::App;
use crate::http::encoding::{KeyEncoding, item_size, key_of, key_text, text_of};
use crate::http::params::query;
use crate::http::problem::Problem;
use crate::memory_budget::{SMALL_BODY, guarded};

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
    if !app.node.config().state.enabled {
        return Err(Problem::disabled(&app));
    }
    if app.node.config().cluster.witness {
        return Err(Problem::of_failure(&app, &Failure::Behind));
    }
    let seen: Seen = match last.or(after) {
        None => {
            let newest = read_with_revision(&state, Query::Revision, ReadLevel::Linearizable).await;
            let (_, revision) = newest.map_err(|error| Problem::of_error(&app, &error))?;
            revision.into()
        }
        Some(after) => after.parse().map_err(|_| {
            let detail =
                format!("after: `{after:.100}` is neither a revision nor the id of an event");
            Problem::bad_request(&app, detail)
        })?,
    };
    // Unlike `State::changes`, this checks for no outages, because the stream ends in one.
    let watch = Backend::of(&state).link().changes(prefix, seen);
    // The first event tells the client that the watch has begun, and where it can resume.
    let first = event(watch.seen(), &json!({ "type": "watching" }));
    // This node cannot report further changes once it stops or is partitioned. The stream ends then, so that the
    // client connects to another node.
    let node = app.node.clone();
    let ends = async move {
        tokio::select! {
            biased;
            () = node.stopping() => {}
            () = partitioned(&node) => {}
        }
    };
    let later = unfold(Events::new(app, watch, key_encoding), |mut events| async {
        Some((events.next().await?, events))
    });
    let stream = once(ready(first)).chain(later.take_until(ends)).map(Ok::<_, Infallible>);
    Ok(([(header::CONTENT_TYPE, "text/event-stream")], Body::from_stream(stream)).into_response())
}

/// The changes of a watch as server-sent events. axum's own encoder can't tell when an event has been sent.
struct Events {
    app: App,
    watch: Changes,
    keys: KeyEncoding,
    /// The room for unsent events, in bytes. It holds several small ones or a single large one.
    unsent: Arc<Semaphore>,
    keep_alive: Interval,
}

impl Events {
    fn new(app: App, watch: Changes, keys: KeyEncoding) -> Self {
        let mut keep_alive = interval_at(Instant::now() + KEEP_ALIVE_EVERY, KEEP_ALIVE_EVERY);
        keep_alive.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { app, watch, keys, unsent: Arc::new(Semaphore::new(SMALL_BODY)), keep_alive }
    }

    /// The next event, once there is memory for it. `None` ends the stream, and the client resumes after its last event.
    async fn next(&mut self) -> Option<Bytes> {
        let watched = tokio::select! {
            biased;
            watched = self.watch.next_change_or_position() => watched?.ok()?,
            _ = self.keep_alive.tick() => return Some(Bytes::from_static(b":\n\n")),
        };
        // An ID without data is no event, but a browser resumes from it.
        let Some(watched) = watched else {
            return Some(format!("id: {}\n\n", self.watch.seen()).into());
        };
        let size = match &watched {
            Watched::Changed(change) => {
                item_size(&change.key, change.value.as_deref().unwrap_or_default())
            }
            _ => 0,
        };
        let room = Arc::clone(&self.unsent).acquire_many_owned(size.min(SMALL_BODY) as u32);
        let room = room.await.ok()?;
        let reserved = timeout(MEMORY_WAIT, self.app.memory.for_event(size)).await.ok()?;
        let event = event(self.watch.seen(), &describe(&watched, self.keys));
        Some(guarded(event, (room, reserved)))
    }
}

/// Compact JSON has no line breaks, so it fits into one `data` field.
fn event(id: Seen, data: &Value) -> Bytes {
    format!("id: {id}\ndata: {data}\n\n").into()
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

/// Proxies close a connection that is silent for long.
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(15);

/// Shorter than the write timeout, so that a crowd of clients that don't read can't take turns at blocking the memory.
const MEMORY_WAIT: Duration = Duration::from_secs(20);
