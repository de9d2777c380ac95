//! Health probes for orchestrators and load balancers: a status code, and the reason as text.

use std::borrow::Cow;
use std::time::Duration;

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use quorate::errors::NotReady;
use quorate::internal::parse_size;
use quorate::status::MemberKind;
use serde::Deserialize;

use crate::app::App;
use crate::http::params::query;
use crate::http::problem::Problem;

type Probe = (StatusCode, Cow<'static, str>);

/// `/livez`: the event loop is running, and no health check asks for a restart of the process.
pub(crate) async fn live(State(app): State<App>) -> Probe {
    match app.node.liveness() {
        Ok(()) => pass("alive"),
        stuck => from_readiness(stuck),
    }
}

/// `/readyz`: the node has data, knows a leader, has applied all committed entries, is not stopping,
/// and its critical components work.
pub(crate) async fn ready(State(app): State<App>) -> Probe {
    from_readiness(app.node.readiness())
}

/// 200, or 503 with the reason. The probe needs no token, so the response omits the details of a component, which
/// follow a colon. `/v1/health/{component}` shows them.
fn from_readiness(readiness: Result<(), NotReady>) -> Probe {
    let text = match readiness {
        Ok(()) => return pass("ready"),
        Err(NotReady::Component(text)) => text.split(':').next().unwrap_or_default().to_owned(),
        Err(why) => why.to_string(),
    };
    (StatusCode::SERVICE_UNAVAILABLE, text.into())
}

/// `/startupz`: the node belongs to a cluster.
pub(crate) async fn started(State(app): State<App>) -> Probe {
    let has_cluster = !app.node.status().configuration.is_empty();
    if has_cluster { pass("started") } else { fail("no cluster yet") }
}

/// `/merged`: the node accepts writes of multi-master data, even without a leader.
pub(crate) async fn merged(State(app): State<App>) -> Probe {
    if app.node.merged().is_none() {
        return fail("this node has no merged data");
    }
    match app.node.readiness() {
        // These concern the shared state only.
        Err(NotReady::Repairing | NotReady::NoLeader | NotReady::Behind) => from_readiness(Ok(())),
        readiness => from_readiness(readiness),
    }
}

/// `/leader`: the node is the leader.
pub(crate) async fn leader(State(app): State<App>) -> Probe {
    let status = app.node.status();
    let is_leader = status.leader.as_ref() == Some(&status.node);
    if is_leader { pass("leader") } else { fail("not the leader") }
}

/// `/primary`: this node is the primary, and the service beside it may act.
pub(crate) async fn primary(State(app): State<App>) -> Response {
    let reason = match app.node.failover().last_status().await {
        Ok(status) if status.is_primary => {
            let token = [("quorate-fencing-token", status.epoch.to_string())];
            return (token, "primary").into_response();
        }
        Ok(status) => status.reason,
        Err(error) => error.to_string(),
    };
    (StatusCode::SERVICE_UNAVAILABLE, reason).into_response()
}

/// `/secondary`: this node is ready to become primary.
pub(crate) async fn secondary(State(app): State<App>) -> (StatusCode, String) {
    match app.node.failover().last_status().await {
        Ok(status) if status.secondary_nodes.contains(app.node.id()) => {
            (StatusCode::OK, "secondary".to_owned())
        }
        Ok(status) => (StatusCode::SERVICE_UNAVAILABLE, status.reason),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReadOnlyQuery {
    max_lag: Option<String>,
}

/// `/read-only?max_lag=64KiB`: the node has data, and the leader reports no larger lag.
pub(crate) async fn read_only(State(app): State<App>, uri: Uri) -> Result<Probe, Problem> {
    let ReadOnlyQuery { max_lag } = query(&app, &uri)?;
    let not_a_size = |text: &str| {
        let detail = format!("max_lag: `{text}` is not a size: write 65536, 64KiB or 1MiB");
        Problem::bad_request(&app, detail)
    };
    let max_lag =
        max_lag.map(|text| parse_size(&text).ok_or_else(|| not_a_size(&text))).transpose()?;
    let status = app.node.status();
    let me = &status.node;
    if app.node.readiness() == Err(NotReady::Stopping) {
        return Ok(fail("draining"));
    }
    let kind = status.configuration.kind(me);
    if status.is_repairing || kind.is_none_or(|kind| kind == MemberKind::Witness) {
        return Ok(fail("this node has no data"));
    }
    let Some(max_lag) = max_lag else { return Ok(pass("readable")) };
    let Ok(replication) = app.node.replication().status(LAG_WAIT).await else {
        return Ok(fail("no leader reports the lag"));
    };
    let lag = replication.nodes.get(me).map(|node| node.replica.applied.lag.bytes);
    Ok(if lag.is_some_and(|lag| lag <= max_lag) { pass("readable") } else { fail("behind") })
}

/// How long `/read-only` waits for the leader. Orchestrators wait one second for the response.
const LAG_WAIT: Duration = Duration::from_millis(500);

const fn pass(text: &'static str) -> Probe {
    (StatusCode::OK, Cow::Borrowed(text))
}

const fn fail(reason: &'static str) -> Probe {
    (StatusCode::SERVICE_UNAVAILABLE, Cow::Borrowed(reason))
}
