//! Answers probes while the node is still reading its data. Other requests wait until it has started.

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use hyper::Request;
use hyper::body::Incoming;
use tokio::sync::watch;

use super::middleware::Api;

/// The API of the node; `None` until it has started.
pub(crate) type Started = watch::Receiver<Option<Api>>;

/// Answers a request to a node that may not have started yet.
pub(super) async fn answer(mut started: Started, request: Request<Incoming>) -> Response {
    let api = started.borrow().clone();
    let api = match api {
        Some(api) => api,
        None => match request.uri().path() {
            "/livez" | "/healthz" => return "starting".into_response(),
            "/readyz" | "/startupz" | "/leader" | "/read-only" | "/merged" | "/primary"
            | "/secondary" => {
                return (StatusCode::SERVICE_UNAVAILABLE, "starting").into_response();
            }
            _ => match started.wait_for(Option::is_some).await.map(|api| api.clone()) {
                Ok(Some(api)) => api,
                // The node could not start, and the process is about to exit.
                _ => return StatusCode::SERVICE_UNAVAILABLE.into_response(),
            },
        },
    };
    api.answer(request).await
}
