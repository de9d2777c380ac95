//! Decides what a response means. It may come from a proxy or from another server, so only what is recognisably a
//! node's response counts as success, or as proof that a write had no effect.

use std::fmt::Display;

use serde_json::Value;
use ureq::Body;
use ureq::http::{Response, StatusCode, header};

use crate::exit::CommandError;

/// The response, unless its status is an error or a redirect.
pub(super) fn accept(
    method: &str,
    mut response: Response<Body>,
) -> Result<Response<Body>, CommandError> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    if status.is_redirection() {
        let location = response.headers().get(header::LOCATION).and_then(|it| it.to_str().ok());
        return Err(CommandError::Later(format!(
            "the server redirects to {}, which a node never does: give --api the address of a node's API",
            location.unwrap_or("another address")
        )));
    }
    let body = response.body_mut().read_to_vec().unwrap_or_default();
    let problem = serde_json::from_slice::<Value>(&body);
    if status == StatusCode::UNAUTHORIZED {
        let hint = problem.as_ref().ok().and_then(|problem| problem["hint"].as_str());
        let fix = hint.unwrap_or("set QUORATE_TOKEN (--token) to the `api.token` of the node");
        return Err(CommandError::Declined(format!("no valid token: {fix}")));
    }
    match problem {
        Ok(problem) if problem["code"].is_string() => Err(error_of(&problem, status)),
        // A proxy may have passed the request on before it gave up.
        _ if method != "GET" && status.is_server_error() => Err(CommandError::Unknown(format!(
            "a proxy or another server responded with {status}. The change may have taken effect"
        ))),
        // A proxy can't reach its node, so the next address is worth a try. A 503 may be the result of a probe.
        _ if [StatusCode::BAD_GATEWAY, StatusCode::GATEWAY_TIMEOUT].contains(&status) => {
            Err(CommandError::Later(text_of(&body, status)))
        }
        _ => Err(CommandError::Failed(text_of(&body, status))),
    }
}

/// A probe responds with plain text.
fn text_of(body: &[u8], status: StatusCode) -> String {
    if body.is_empty() {
        responded_with(status)
    } else {
        String::from_utf8_lossy(body).into_owned()
    }
}

/// The error for a problem that a node has reported.
fn error_of(problem: &Value, status: StatusCode) -> CommandError {
    let detail = problem["detail"].as_str().filter(|text| !text.is_empty());
    let mut text = detail.map_or_else(|| responded_with(status), str::to_owned);
    if let Some(hint) = problem["hint"].as_str() {
        text = format!("{text}; {hint}");
    }
    if problem["outcome"] == "unknown" {
        CommandError::Unknown(text)
    } else if problem["code"] == "lock_held" {
        CommandError::Held(text)
    } else if problem["code"] == "feature_disabled" {
        CommandError::Declined(text)
    } else if problem["retry_after_ms"].is_u64() || problem["code"] == "stopping" {
        CommandError::Later(text)
    } else {
        CommandError::Failed(text)
    }
}

fn responded_with(status: StatusCode) -> String {
    format!("the node responded with {status}")
}

/// Reads the JSON of a successful response. A node adds `meta` to each of them.
pub(super) fn read_json(method: &str, response: Response<Body>) -> Result<Value, CommandError> {
    match serde_json::from_slice::<Value>(&read_whole(method, response)?) {
        Ok(json) if json["meta"]["node"].is_string() => Ok(json),
        _ => Err(not_from_a_node(method)),
    }
}

pub(super) fn not_from_a_node(method: &str) -> CommandError {
    let text =
        "the response is not from a quorate node: check --api, and any proxy in front of the node";
    match method {
        "GET" => CommandError::Later(text.to_owned()),
        _ => CommandError::Unknown(format!("{text}. The change may have taken effect")),
    }
}

pub(super) fn read_whole(method: &str, response: Response<Body>) -> Result<Vec<u8>, CommandError> {
    response.into_body().into_with_config().limit(BODY_MAX).read_to_vec().map_err(|error| {
        match method {
            "GET" => CommandError::Failed(format!(
                "{}. Try again, or query another node",
                cut_short(&error)
            )),
            _ => CommandError::Unknown(cut_short(&error)),
        }
    })
}

pub(crate) fn cut_short(error: &impl Display) -> String {
    format!("the response was cut short ({error}): the node has stopped, or the network failed")
}

/// The largest response that is read into memory, in bytes.
const BODY_MAX: u64 = 2 << 30;
