//! Tokens: who may use the API.

use axum::http::{HeaderMap, HeaderValue, Request, header};
use axum::response::{IntoResponse as _, Response};
use quorate::{ApiConfig, Secret};
use quorate_wire::ClientToken;

use crate::app::App;
use crate::http::problem::Problem;

/// The routes that need no token: the page for browsers, which asks for one, and the probes of
/// orchestrators and load balancers, which cannot send one.
const OPEN: [&str; 10] = [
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

/// The refusal of a request without the token that it needs. Without a configured token every client may do
/// everything.
pub(super) fn refuse<B>(app: &App, request: &Request<B>) -> Option<Response> {
    if may_pass(&app.node.config().api, request) {
        return None;
    }
    let mut refused = Problem::unauthorised(app, request.method().is_safe()).into_response();
    // RFC 6750, section 3: the challenge needs a parameter.
    let challenge = HeaderValue::from_static("Bearer realm=\"quorate\"");
    refused.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
    Some(refused)
}

fn may_pass<B>(config: &ApiConfig, request: &Request<B>) -> bool {
    let is_read = request.method().is_safe();
    if config.token.is_none() || (is_read && OPEN.contains(&request.uri().path())) {
        return true;
    }
    let Some(sent) = sent(request.headers()) else { return false };
    let is = |token: &Option<Secret>| {
        token.as_ref().is_some_and(|token| sent == ClientToken::new(token.reveal()))
    };
    is(&config.token) || (is_read && is(&config.read_token))
}

/// The token in `Quorate-Token: TOKEN` or `Authorization: Bearer TOKEN`. The first leaves `Authorization` to a proxy.
/// Comparing tokens takes constant time.
fn sent(headers: &HeaderMap) -> Option<ClientToken> {
    if let Some(token) = headers.get("quorate-token") {
        return str::from_utf8(token.as_bytes()).ok().map(ClientToken::new);
    }
    let sent = str::from_utf8(headers.get(header::AUTHORIZATION)?.as_bytes()).ok()?;
    let (scheme, token) = sent.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| ClientToken::new(token))
}
