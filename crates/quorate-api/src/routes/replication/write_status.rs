//! `/v1/writes`: whether a write was committed, and which nodes store it.

use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use quorate::state::ConsistencyLevel;
use quorate::status::{LogId, WriteState, WriteStatus};
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::http::forwarding::refuse_forwarding;
use crate::http::meta::{LogIdBody, ok};
use crate::http::params::{self, deadline};
use crate::http::problem::Problem;
use crate::request_limits::DEADLINE_MAX;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct WaitParams {
    /// The level to wait for.
    level: Option<ConsistencyLevel>,
    /// How long to wait for the level; by default until the deadline of the request.
    wait_ms: Option<u64>,
}

#[derive(Debug, Serialize)]
struct StatusBody {
    log_id: LogIdBody,
    state: &'static str,
    /// The highest level that the write is known to have reached.
    reached: Option<String>,
    copies: usize,
    acked: Vec<String>,
    missing: Vec<String>,
}

impl From<WriteStatus> for StatusBody {
    fn from(status: WriteStatus) -> Self {
        Self {
            log_id: status.log_id.into(),
            state: match status.state {
                WriteState::Pending => "pending",
                WriteState::Committed => "committed",
                WriteState::Overwritten => "lost",
                WriteState::Unknown => "unknown",
            },
            reached: status.reached.map(|level| level.to_string()),
            copies: status.acked.len(),
            acked: status.acked.iter().map(ToString::to_string).collect(),
            missing: status.missing.iter().map(ToString::to_string).collect(),
        }
    }
}

/// `GET /v1/writes/{term}-{index}`
pub(crate) async fn status(
    State(app): State<App>,
    path: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let text = params::path(&app, path)?;
    let Some(log_id) = log_id(&text) else {
        let detail = format!("`{text}` does not name a write: use term-index, as in `log_id`");
        return Err(Problem::bad_request(&app, detail));
    };
    let WaitParams { level, wait_ms } = params::query(&app, &uri)?;
    let wait = match wait_ms {
        Some(millis) => Duration::from_millis(millis).min(DEADLINE_MAX),
        None => deadline(&app, &headers)?,
    };
    refuse_forwarding(&app, &headers)?;
    let replication = app.node.replication();
    let status = match level {
        None => replication
            .write_status(log_id, wait)
            .await
            .map_err(|error| Problem::of_error(&app, &error))?,
        Some(level) => replication
            .await_level(log_id, level, wait)
            .await
            .map_err(|error| Problem::of_error(&app, &error))?,
    };
    Ok(ok(&app, StatusBody::from(status)))
}

/// Parses `term-index`.
pub(crate) fn log_id(text: &str) -> Option<LogId> {
    let (term, index) = text.split_once('-')?;
    let term = term.parse().ok()?;
    let index = index.parse().ok()?;
    (index > 0).then(|| LogId::new(term, index))
}
