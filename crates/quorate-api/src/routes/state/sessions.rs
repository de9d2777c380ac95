//! `/v1/sessions`: client sessions, in which a retried write takes effect only once.

use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use quorate::state::{Op, Reply};
use quorate_kv::SessionId;
use serde::{Deserialize, Serialize};

use super::execute::{write, wrong_reply};
use crate::app::App;
use crate::http::body;
use crate::http::meta::ok;
use crate::http::params::path;
use crate::http::problem::Problem;

/// The longest TTL that a client may request.
const TTL_MAX: Duration = Duration::from_secs(24 * 3_600);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct OpenBody {
    ttl_ms: u64,
}

#[derive(Debug, Serialize)]
struct SessionBody {
    session: u64,
    /// The granted TTL. The state machine has its own limits.
    ttl_ms: u64,
    remaining_ms: u64,
}

#[derive(Debug, Serialize)]
struct ClosedBody {
    session: u64,
    /// Whether the session was open before.
    closed: bool,
}

/// `POST /v1/sessions`
pub(crate) async fn open(
    State(app): State<App>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let OpenBody { ttl_ms } = body::json(&app, &body)?;
    if ttl_ms == 0 || u128::from(ttl_ms) > TTL_MAX.as_millis() {
        return Err(Problem::bad_request(&app, "`ttl_ms` must be between 1 and 86400000 (a day)"));
    }
    open_or_renew(&app, &headers, Op::OpenSession { ttl_ms }).await
}

/// Opens a session or renews it. Its TTL starts again.
async fn open_or_renew(app: &App, headers: &HeaderMap, op: Op) -> Result<Response, Problem> {
    match write(app, headers, op, None).await?.reply {
        Reply::Session { session, ttl_ms } => {
            Ok(ok(app, SessionBody { session: session.0, ttl_ms, remaining_ms: ttl_ms }))
        }
        _ => Err(wrong_reply(app)),
    }
}

/// `POST /v1/sessions/{session}/keepalive`
pub(crate) async fn keep_alive(
    State(app): State<App>,
    session: Result<Path<u64>, PathRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let session = SessionId(path(&app, session)?);
    open_or_renew(&app, &headers, Op::KeepAlive { session }).await
}

/// `DELETE /v1/sessions/{session}`
pub(crate) async fn close(
    State(app): State<App>,
    session: Result<Path<u64>, PathRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let session = path(&app, session)?;
    let op = Op::CloseSession { session: SessionId(session) };
    match write(&app, &headers, op, None).await?.reply {
        Reply::Closed { closed } => Ok(ok(&app, ClosedBody { session, closed })),
        _ => Err(wrong_reply(&app)),
    }
}
