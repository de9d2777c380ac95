//! Answers probes while the node is still reading its data. Other requests wait until it has started, unless it loads a
//! large state.

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use hyper::Request;
use hyper::body::Incoming;
use quorate::internal::LoadProgress;
use tokio::sync::watch;

use super::accept_loop::Answer;
use super::middleware::Api;
use crate::http::problem::Problem;

#[derive(Clone)]
pub(crate) struct Started {
    /// The API of the node; `None` until it has started.
    pub(super) api: watch::Receiver<Option<Api>>,
    pub(super) progress: LoadProgress,
}

impl Answer for Started {
    fn answer(self, request: Request<Incoming>) -> impl Future<Output = Response> + Send {
        answer(self, request)
    }
}

/// Answers a request to a node that may not have started yet.
async fn answer(started: Started, request: Request<Incoming>) -> Response {
    let Started { api: mut started, progress } = started;
    let starting = || {
        progress.text().map_or_else(|| "starting".to_owned(), |text| format!("starting, {text}"))
    };
    let api = started.borrow().clone();
    let api = match api {
        Some(api) => api,
        None => match request.uri().path() {
            "/livez" | "/healthz" => return "starting".into_response(),
            "/readyz" | "/startupz" | "/leader" | "/read-only" | "/merged" | "/primary"
            | "/secondary" => {
                return (StatusCode::SERVICE_UNAVAILABLE, starting()).into_response();
            }
            // A large state takes longer to load than most clients wait, and they would take the node for hung.
            _ if progress.text().is_some() => {
                return Problem::starting(&starting()).into_response();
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
