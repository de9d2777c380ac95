//! `/v1/init`, `/v1/restore` and `/v1/recover`: create a cluster, or recover one of ephemeral nodes.

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use quorate::errors::InitError;
use quorate::internal::takes_init;
use quorate::offline::Backup;
use quorate_core::ClusterId;
use serde_json::json;

use crate::app::App;
use crate::http::body::{self, NoFields};
use crate::http::meta::ok;
use crate::http::problem::{Problem, RequestOutcome};

/// `POST /v1/init`
pub(crate) async fn init(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    // A backup that was meant for `/v1/restore` must not lead to an empty cluster.
    let NoFields {} = body::json(&app, &body)?;
    created(&app, app.node.init().await)
}

/// `POST /v1/restore`
pub(crate) async fn restore(
    State(app): State<App>,
    Extension(backup): Extension<Backup>,
) -> Result<Response, Problem> {
    created(&app, app.node.init_from(backup).await)
}

/// Why this node cannot take a backup, if that is clear before the backup has arrived.
pub(crate) fn refuse_backup(app: &App) -> Option<Problem> {
    if !takes_init(app.node.config()) {
        return Some(not_created(app, &InitError::NotAllowed));
    }
    let exists = InitError::Exists(app.node.id().clone());
    app.node.status().cluster.map(|_| not_created(app, &exists))
}

fn created(app: &App, cluster: Result<ClusterId, InitError>) -> Result<Response, Problem> {
    let cluster = cluster.map_err(|error| not_created(app, &error))?;
    Ok(ok(app, json!({ "node_id": app.node.id(), "cluster_id": cluster.to_string() })))
}

fn not_created(app: &App, error: &InitError) -> Problem {
    let (what, outcome) = match error {
        InitError::Unknown | InitError::VotersMissing => {
            ((504, "deadline", "the new cluster is not ready"), RequestOutcome::Unknown)
        }
        _ => ((409, "conflict", "no cluster can be created here"), RequestOutcome::Failed),
    };
    Problem::new(app, what, outcome, error.to_string())
}

/// `POST /v1/recover`
pub(crate) async fn recover(State(app): State<App>) -> Result<Response, Problem> {
    let refused = (409, "conflict", "the cluster cannot be recovered here");
    app.node
        .recover_live()
        .await
        .map_err(|error| Problem::new(&app, refused, RequestOutcome::Failed, error.to_string()))?;
    Ok(ok(&app, json!({ "node_id": app.node.id() })))
}
