//! The middleware around all routes: checks each request before its handler runs, and adds the common response
//! headers.

use std::fmt::{self, Display};
use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;

use super::gate::{Gate, Pass};
use super::idle_tracking::TrackedBody;
use super::{backup_upload, header_checks, unmet_demands};
use crate::app::App;
use crate::http::body;
use crate::http::meta::Meta;
use crate::http::problem::Problem;
use crate::memory_budget::Reserved;
use crate::routes::routes;

/// The API of a started node.
#[derive(Clone)]
pub(crate) struct Api {
    app: App,
    gate: Arc<Gate>,
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Api").field("node", &self.app.node).finish_non_exhaustive()
    }
}

impl Api {
    pub(crate) fn new(app: App) -> Self {
        let (router, classes) = routes(app.clone());
        Self { app, gate: Arc::new(Gate::new(router, classes)) }
    }

    /// Checks a request and runs its handler. Counts every response by its status, forbids caching, and adds the
    /// leader's address to a 421 response.
    ///
    /// This is not a tower layer on the router, because each layer boxes every request and its response.
    pub(crate) async fn answer<B>(&self, request: hyper::Request<B>) -> Response
    where
        B: HttpBody<Data = Bytes> + Unpin,
        B::Error: Display,
    {
        let app = &self.app;
        let target = request.uri().path_and_query().cloned();
        let scheme = scheme(app, request.headers());
        let mut response = match check(app, &self.gate, request).await {
            Ok((request, pass, reserved)) => {
                let response = self.gate.call(request, pass).await;
                // The response to a swap repeats the value of its request.
                reserved.until_sent(response)
            }
            Err(refused) => refused,
        };
        let kind = response.headers().get(header::CONTENT_TYPE);
        if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream")) {
            response = admit_stream(app, response);
        }
        app.metrics.count_response(response.status().as_u16());
        // Some proxies cache responses without this header for minutes, which breaks linearizable reads.
        response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        if response.status() == StatusCode::MISDIRECTED_REQUEST
            && let Some(leader) = Meta::of(app).leader_api()
            && let Some(target) = target
            && let Ok(location) = HeaderValue::from_str(&format!("{scheme}://{leader}{target}"))
        {
            response.headers_mut().insert(header::LOCATION, location);
        }
        response
    }
}

/// Counts an event stream against the limit of long-lived requests while it is open, or rejects it at the limit.
fn admit_stream(app: &App, mut response: Response) -> Response {
    let Ok(permit) = app.waits.clone().try_acquire_owned() else {
        return Problem::too_many_waits(app).into_response();
    };
    // Otherwise nginx buffers events before it passes them on.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response.map(|body| Body::new(TrackedBody::new(body, permit)))
}

/// Authenticates a request, reads its body and checks its headers. Returns the request with the memory of its
/// body, or the response that rejects it.
async fn check<B>(
    app: &App,
    gate: &Gate,
    request: hyper::Request<B>,
) -> Result<(Request, Pass, Reserved), Response>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let (request, pass) = gate.admit(app, request).await?;
    let (mut request, reserved) = if backup_upload::is_backup(&request) {
        let uploaded = backup_upload::read(app, request).await;
        let (request, permit) = uploaded.map_err(Problem::into_response)?;
        (request, permit.into())
    } else {
        body::read(app, request).await?
    };
    // The body has passed the limits of this API.
    DefaultBodyLimit::disable().apply(&mut request);
    if let Some(refused) = header_checks::refuse(app, &request) {
        return Err(refused);
    }
    unmet_demands::refuse(app, &request).map_err(Problem::into_response)?;
    Ok((request, pass, reserved))
}

/// How the client reaches the API: directly, or through a proxy that adds TLS.
fn scheme(app: &App, headers: &HeaderMap) -> &'static str {
    let proxy = headers.get("x-forwarded-proto").and_then(|scheme| scheme.to_str().ok());
    let is_https = match proxy {
        Some(scheme) => scheme.trim().eq_ignore_ascii_case("https"),
        None => app.node.config().api.tls_cert.is_some(),
    };
    if is_https { "https" } else { "http" }
}
