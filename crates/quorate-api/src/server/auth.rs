//! Authenticates requests by their bearer token.

use axum::http::{HeaderMap, HeaderValue, Request, header};
use axum::response::{IntoResponse as _, Response};
use quorate::{ApiConfig, Secret};
use quorate_wire::ClientToken;

use crate::http::problem::Problem;
use crate::http::responder::Responder;

/// The routes that need no token: the dashboard page, which prompts for one, and the probes of
/// orchestrators and load balancers, which cannot send one.
const OPEN_ROUTES: [&str; 10] = [
    "/",
    "/livez",
    "/readyz",
    "/startupz",
    "/healthz",
    "/leader",
    "/read-only",
    "/merged",
    "/primary",
    "/secondary",
];

/// Returns a 401 response if the request lacks the token that it needs. If no token is configured, every request is
/// allowed.
pub(super) fn refuse<B>(app: &dyn Responder, request: &Request<B>) -> Option<Response> {
    if is_authorised(app.config(), request) {
        return None;
    }
    let mut refused = Problem::unauthorised(app, request.method().is_safe()).into_response();
    // RFC 6750, section 3: the challenge needs a parameter.
    let challenge = HeaderValue::from_static("Bearer realm=\"quorate\"");
    refused.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
    Some(refused)
}

fn is_authorised<B>(config: &ApiConfig, request: &Request<B>) -> bool {
    let is_read = request.method().is_safe();
    if config.token.is_none() || (is_read && OPEN_ROUTES.contains(&request.uri().path())) {
        return true;
    }
    let Some(sent) = sent_token(request.headers()) else { return false };
    let was_sent = |token: &Option<Secret>| {
        token.as_ref().is_some_and(|token| sent == ClientToken::new(token.reveal()))
    };
    was_sent(&config.token) || (is_read && was_sent(&config.read_token))
}

/// The token in `Quorate-Token: TOKEN` or `Authorization: Bearer TOKEN`. The first leaves `Authorization` for a proxy.
/// Comparing tokens takes constant time.
fn sent_token(headers: &HeaderMap) -> Option<ClientToken> {
    if let Some(token) = headers.get("quorate-token") {
        return str::from_utf8(token.as_bytes()).ok().map(ClientToken::new);
    }
    let sent = str::from_utf8(headers.get(header::AUTHORIZATION)?.as_bytes()).ok()?;
    let (scheme, token) = sent.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| ClientToken::new(token))
}
