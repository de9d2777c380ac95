//! Refuses a write that asks for something which its route would ignore, such as a condition or a consistency level.

use axum::extract::Request;
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_RANGE, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};

use crate::http::params::tag;
use crate::http::problem::Problem;
use crate::http::responder::Responder;

pub(super) fn refuse(app: &dyn Responder, request: &Request) -> Result<(), Problem> {
    if request.method().is_safe() {
        return Ok(());
    }
    refuse_conditions(app, request.headers())?;
    let path = request.uri().path();
    // Only the routes of keys have parameters, and those with a name in the query. They check them.
    let has_parameters = path.starts_with("/v1/kv/")
        || path.starts_with("/v1/jobs/-/")
        || matches!(path, "/v1/kv" | "/v1/get-many" | "/v1/jobs/-" | "/v1/locks/-/break");
    if let Some(query) = request.uri().query().filter(|query| !query.is_empty())
        && !has_parameters
    {
        let hint = "send the arguments in the JSON body".to_owned();
        return Err(Problem::unknown_field(
            app,
            format!("?{query}: this route takes no query"),
            Some(hint),
        ));
    }
    // Sessions don't cover these writes, and repeating one repeats its effect.
    let adds_up = path == "/v1/kv"
        || path.starts_with("/v1/merged/counter/")
        || path.starts_with("/v1/jobs/");
    if adds_up && tag(app, request.headers())?.is_some() {
        return Err(Problem::bad_request(
            app,
            "quorate-session: a retry of this write would take effect again",
        ));
    }
    Ok(())
}

/// Refuses conditional writes such as `If-Match`. Ignoring the condition would overwrite newer values.
fn refuse_conditions(app: &dyn Responder, headers: &HeaderMap) -> Result<(), Problem> {
    if headers.contains_key(CONTENT_RANGE) {
        // `curl -C` sends only the rest of a file. It would replace the whole value.
        return Err(Problem::bad_request(app, "content-range: a value is written as a whole"));
    }
    // HTTP gives `If-Modified-Since` no meaning for a write.
    let conditions = [IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE];
    let Some(name) = conditions.iter().find(|name| headers.contains_key(*name)) else {
        return Ok(());
    };
    let hint = "POST /v1/kv/KEY/cas does a conditional write".to_owned();
    Err(Problem::bad_request(app, format!("{name}: writes do not support it"))
        .with_hint(Some(hint)))
}
