//! `/v1/init` and `/v1/recover`: create and recover a cluster of ephemeral nodes.

use axum::extract::State;
use axum::response::Response;
use quorate::InitError;
use serde_json::json;

use super::app::App;
use super::meta::ok;
use super::problem::{Outcome, Problem};

/// `POST /v1/init`
pub(super) async fn init(State(app): State<App>) -> Result<Response, Problem> {
    let cluster = app.node.init().await.map_err(|error| {
        let (what, outcome) = match error {
            InitError::Unknown => {
                ((504, "deadline", "the new cluster is not confirmed"), Outcome::Unknown)
            }
            _ => ((409, "conflict", "no cluster can be created here"), Outcome::Failed),
        };
        Problem::new(&app, what, outcome, error.to_string())
    })?;
    Ok(ok(&app, json!({ "node_id": app.node.id(), "cluster_id": cluster.to_string() })))
}

/// `POST /v1/recover`
pub(super) async fn recover(State(app): State<App>) -> Result<Response, Problem> {
    let refused = (409, "conflict", "the cluster cannot be recovered here");
    app.node
        .recover()
        .map_err(|error| Problem::new(&app, refused, Outcome::Failed, error.to_string()))?;
    Ok(ok(&app, json!({ "node_id": app.node.id() })))
}
