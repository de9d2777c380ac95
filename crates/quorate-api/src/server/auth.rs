//! Authenticates requests by their bearer token.

use axum::http::{HeaderMap, HeaderValue, Request, header};
use axum::response::{IntoResponse as _, Response};
use quorate::Config;
use quorate::internal::TokenKind;
use quorate_wire::ClientToken;

use crate::http::caller::Token;
use crate::http::problem::Problem;
use crate::http::responder::Responder;
use crate::routes::access::Access;

/// A request lacks the token that it needs.
pub(super) struct Refusal {
    pub(super) response: Response,
    /// What it has sent instead, if anything: the option of another token, or `unknown`.
    pub(super) sent: Option<&'static str>,
}

/// Returns the token that opens `request`, or `None` if it needs none. If no token is configured, every request is
/// allowed. `cluster.client_token` alone closes the API too, because it serves the data that this token protects.
pub(super) fn admit<B>(
    app: &dyn Responder,
    access: Access,
    request: &Request<B>,
) -> Result<Option<Token>, Box<Refusal>> {
    let config = app.config();
    let api = &config.api;
    let has_only_client_token = api.token.is_none() && config.cluster.client_token.is_some();
    if api.token.is_none() && (!has_only_client_token || api.insecure) {
        return Ok(None);
    }
    let is_read = request.method().is_safe() || access == Access::DataRead;
    if access == Access::Public && is_read {
        return Ok(None);
    }
    let opens = |kind: &TokenKind| match kind {
        TokenKind::Operator => true,
        TokenKind::Read => is_read || access == Access::Backup,
        TokenKind::Metrics => is_read && access == Access::Metrics,
        TokenKind::Client => matches!(access, Access::Data | Access::DataRead),
    };
    let kinds = TokenKind::ALL.into_iter().filter(opens);
    let sent = sent_token(request.headers());
    if let Some(token) = sent.as_ref().and_then(|sent| find(config, kinds.clone(), sent)) {
        return Ok(Some(token));
    }
    let options: Vec<&str> = kinds.map(|kind| kind.options(config)[0].0).collect();
    let hint = has_only_client_token.then(|| ONLY_CLIENT_TOKEN.to_owned());
    let mut response = Problem::unauthorised(app, &options).with_hint(hint).into_response();
    // RFC 6750, section 3: the challenge needs a parameter.
    let challenge = HeaderValue::from_static("Bearer realm=\"quorate\"");
    response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
    let known = sent.map(|sent| find(config, TokenKind::ALL, &sent));
    let sent = known.map(|known| known.map_or("unknown", |token| token.option));
    Err(Box::new(Refusal { response, sent }))
}

/// The first token of `kinds` that equals `sent`.
fn find(
    config: &Config,
    kinds: impl IntoIterator<Item = TokenKind>,
    sent: &ClientToken,
) -> Option<Token> {
    kinds.into_iter().find_map(|kind| Some(Token { kind, option: kind.option_of(config, sent)? }))
}

const ONLY_CLIENT_TOKEN: &str = "this node has `cluster.client_token` but no `api.token`: set that, or set \
                                 `api.insecure` to serve the API without a token";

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
