//! `/v1/health`: the health of the node, of its components and of the other nodes.

use std::collections::BTreeMap;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::Response;
use quorate::health::Overall;
use serde::Serialize;

use crate::app::App;
use crate::http::meta::ok;
use crate::http::problem::Problem;

#[derive(Debug, Serialize)]
struct OverallBody {
    #[serde(flatten)]
    overall: Overall,
    /// The reason for the status of a component, if it has one.
    reasons: BTreeMap<String, String>,
}

/// `GET /v1/health`
pub(crate) async fn overall(State(app): State<App>) -> Response {
    let health = app.node.health();
    let overall = health.overall();
    let reason = |name: &String| {
        let detail = health.component(name)?.detail;
        (!detail.is_empty()).then(|| (name.clone(), detail))
    };
    let reasons = overall.components.keys().filter_map(reason).collect();
    ok(&app, OverallBody { overall, reasons })
}

/// `GET /v1/health/{component}`
pub(crate) async fn component(
    State(app): State<App>,
    name: Result<Path<String>, PathRejection>,
) -> Result<Response, Problem> {
    let Path(name) = name.map_err(|error| Problem::bad_request(&app, error.body_text()))?;
    let component = app.node.health().component(&name);
    let component = component.ok_or_else(|| {
        Problem::not_found(&app, format!("there is no component `{name}`: see /v1/health"))
    })?;
    Ok(ok(&app, component))
}
