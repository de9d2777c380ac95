//! Rejects requests with an invalid or foreign `Host`, cross-origin writes from browsers, and writes with a
//! `Content-Encoding`.

use std::net::IpAddr;

use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Version, header};
use axum::response::{IntoResponse as _, Response};

use crate::http::problem::Problem;
use crate::http::responder::Responder;
use crate::routes::access::Access;

/// Returns an error response if the request's headers are not acceptable.
pub(super) fn refuse(app: &dyn Responder, request: &Request) -> Option<Response> {
    let headers = request.headers();
    if !has_valid_host(headers, request.version()) {
        let detail = "send exactly one valid `Host` header";
        return Some(Problem::bad_request(app, detail).into_response());
    }
    if !request.method().is_safe() {
        // Otherwise any page that an operator opens could change a node that only listens on
        // loopback. Browsers add `Origin` to such requests. With `api.token`, only a page that knows the
        // token passes the other checks.
        let has_token = app.config().api.token.is_some();
        if headers.contains_key(header::ORIGIN) && !has_token {
            return Some(Problem::from_web_page(app).into_response());
        }
        if is_encoded(headers) {
            let detail = "content-encoding: a value is stored as it is sent, so send it plain";
            let problem = Problem::bad_request(app, detail).with_status(415);
            let accepted = (header::ACCEPT_ENCODING, HeaderValue::from_static("identity"));
            return Some(([accepted], problem).into_response());
        }
    }
    None
}

/// Keeps web pages from reading an API without a token by DNS rebinding, which points a name of their own site at this
/// machine. Probes are exempt, because load balancers send any name.
pub(super) fn refuse_foreign_host<B>(
    app: &dyn Responder,
    access: Access,
    request: &Request<B>,
) -> Option<Response> {
    let config = &app.config().api;
    if config.token.is_some() || config.insecure {
        return None;
    }
    let is_own = |host: &Authority| is_own_host(host.host(), config.advertise.as_deref());
    // A browser always sends a valid name, and `refuse` reports an invalid one.
    let header = request.headers().get(header::HOST);
    let header = header.and_then(|host| Authority::try_from(host.as_bytes()).ok());
    if header.iter().chain(request.uri().authority()).all(is_own) {
        return None;
    }
    // The only other public route is the dashboard's page.
    let is_probe = access == Access::Public && request.uri().path() != "/";
    (!is_probe).then(|| Problem::foreign_host(app).into_response())
}

/// Whether no other site can have this name. `advertise` is `host:port`, perhaps with a path.
fn is_own_host(host: &str, advertise: Option<&str>) -> bool {
    let is_advertised = |address: &str| {
        let authority = address.split_once('/').map_or(address, |(authority, _)| authority);
        Authority::try_from(authority).is_ok_and(|it| it.host().eq_ignore_ascii_case(host))
    };
    host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || host.eq_ignore_ascii_case("localhost")
        || advertise.is_some_and(is_advertised)
}

/// RFC 9112, section 3.2: a server must refuse a request without or with several `Host` headers.
fn has_valid_host(headers: &HeaderMap, version: Version) -> bool {
    let mut hosts = headers.get_all(header::HOST).iter();
    match (hosts.next(), hosts.next()) {
        // HTTP/2 sends the host in another field.
        (None, _) => version != Version::HTTP_11,
        (Some(host), None) => host.is_empty() || Authority::try_from(host.as_bytes()).is_ok(),
        (Some(_), Some(_)) => false,
    }
}

/// The API does not store the coding, so a reader would get compressed bytes as the value.
fn is_encoded(headers: &HeaderMap) -> bool {
    let codings = headers.get_all(header::CONTENT_ENCODING).iter();
    let mut codings = codings.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    codings.any(|coding| !coding.trim_ascii().eq_ignore_ascii_case(b"identity"))
}
