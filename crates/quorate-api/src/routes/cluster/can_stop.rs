//! `/v1/can-stop`: whether the cluster keeps working when a node stops.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::Response;
use quorate::NodeId;
use quorate::internal::stop_guards;
use serde::Serialize;

use crate::app::App;
use crate::http::meta::ok;
use crate::http::params::{deadline, path};
use crate::http::problem::Problem;

#[derive(Debug, Serialize)]
struct CanStopBody {
    can_stop: bool,
    /// The reasons why the node must keep running.
    because: Vec<String>,
}

/// `GET /v1/can-stop/{node}`
pub(crate) async fn can_stop(
    State(app): State<App>,
    headers: HeaderMap,
    node: Result<Path<String>, PathRejection>,
) -> Result<Response, Problem> {
    let node = NodeId::new(&path(&app, node)?)
        .map_err(|error| Problem::bad_request(&app, error.to_string()))?;
    if !app.node.status().nodes().contains_key(&node) {
        return Err(Problem::not_found(
            &app,
            format!("there is no node `{node}`: see /v1/members"),
        ));
    }
    let guards = stop_guards(&app.node.cluster(), &node, deadline(&app, &headers)?).await;
    let guards = guards.map_err(|error| Problem::of_error(&app, &error))?;
    let because = guards.iter().map(ToString::to_string).collect();
    Ok(ok(&app, CanStopBody { can_stop: guards.is_empty(), because }))
}
