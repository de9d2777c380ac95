//! `/v1/failover`: the primary, and manual moves of its role.

use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use quorate::NodeId;
use quorate::errors::{FailoverError, Unanswered};
use quorate::status::FailoverKind;
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::http::body::{self, NoFields};
use crate::http::meta::ok;
use crate::http::problem::{Problem, RequestOutcome};

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct MoveBody {
    /// The next primary; by default the best ready node.
    to: Option<String>,
    /// The reason, for the history.
    reason: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct PauseBody {
    /// Also suspend the recoveries of health checks.
    recoveries: bool,
}

#[derive(Debug, Serialize)]
struct Paused {
    is_paused: bool,
}

/// `GET /v1/failover`
pub(crate) async fn status(State(app): State<App>) -> Result<Response, Problem> {
    match app.node.failover().status().await {
        Ok(status) => Ok(ok(&app, status)),
        Err(error) => Err(not_running(&app, &error)),
    }
}

/// As [`status`], but without a round trip, and so up to one interval old.
pub(crate) async fn last_status(app: &App) -> Result<Response, Problem> {
    let status = app.node.failover().last_status().await;
    Ok(ok(app, status.map_err(|error| not_running(app, &error))?))
}

/// `POST /v1/failover/switchover`
pub(crate) async fn switch_over(app: State<App>, body: Bytes) -> Result<Response, Problem> {
    move_role(&app, &body, FailoverKind::Switchover, "an operator has switched over").await
}

/// `POST /v1/failover/failover`
pub(crate) async fn fail_over(app: State<App>, body: Bytes) -> Result<Response, Problem> {
    move_role(&app, &body, FailoverKind::Failover, "an operator has moved the role").await
}

async fn move_role(
    app: &App,
    body: &[u8],
    kind: FailoverKind,
    default: &str,
) -> Result<Response, Problem> {
    let MoveBody { to, reason } = body::json(app, body)?;
    let to = match to.as_deref().map(NodeId::new).transpose() {
        Ok(to) => to,
        Err(error) => return Err(Problem::bad_request(app, format!("`to`: {error}"))),
    };
    let reason = reason.as_deref().unwrap_or(default);
    match app.node.failover().move_role(to, kind, reason).await {
        Ok(change) => Ok(ok(app, change)),
        Err(error) => Err(not_moved(app, kind, &error)),
    }
}

/// `POST /v1/failover/failback`
pub(crate) async fn fail_back(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    let NoFields {} = body::json(&app, &body)?;
    match app.node.failover().attempt_failback().await {
        Ok(change) => Ok(ok(&app, change)),
        Err(error) => Err(not_moved(&app, FailoverKind::Failback, &error)),
    }
}

/// `POST /v1/failover/pause`
pub(crate) async fn pause(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    let PauseBody { recoveries } = body::json(&app, &body)?;
    let failover = app.node.failover();
    let paused =
        if recoveries { failover.pause_with_recoveries().await } else { failover.pause().await };
    paused.map_err(|error| problem(&app, &error))?;
    Ok(ok(&app, Paused { is_paused: true }))
}

/// `POST /v1/failover/resume`
pub(crate) async fn resume(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    let NoFields {} = body::json(&app, &body)?;
    let resumed = app.node.failover().resume().await;
    resumed.map_err(|error| problem(&app, &error))?;
    Ok(ok(&app, Paused { is_paused: false }))
}

fn not_moved(app: &App, kind: FailoverKind, error: &FailoverError) -> Problem {
    app.metrics.failover().not_moved(kind, matches!(error, FailoverError::Unknown { .. }));
    problem(app, error)
}

fn problem(app: &App, error: &FailoverError) -> Problem {
    let detail = error.to_string();
    match error {
        FailoverError::NotRunning(error) => not_running(app, error),
        FailoverError::Unknown { .. } => Problem::new(
            app,
            (504, "deadline", "no response in time"),
            RequestOutcome::Unknown,
            detail,
        ),
        FailoverError::MovedWithoutStop { .. } => {
            let what = (409, "conflict", "the previous program may still run");
            Problem::new(app, what, RequestOutcome::Failed, detail)
        }
        _ => {
            let what = (409, "conflict", "the role did not move");
            Problem::new(app, what, RequestOutcome::Failed, detail)
        }
    }
}

fn not_running(app: &App, error: &Unanswered) -> Problem {
    let what = match error {
        Unanswered::Refused(_) => (503, "feature_disabled", "the feature is disabled"),
        _ => (503, "stopping", "stopping"),
    };
    Problem::new(app, what, RequestOutcome::Failed, error.to_string())
}
