//! Parses the path, the query and the headers of a request, including its deadline and its session.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Query};
use axum::http::header::HeaderName;
use axum::http::{HeaderMap, HeaderValue, Uri};
use percent_encoding::percent_decode_str;
use quorate_kv::{SessionId, Tag};
use serde::de::DeserializeOwned;

use super::body;
use super::problem::Problem;
use super::responder::Responder;
use crate::request_limits::{DEADLINE, DEADLINE_MAX};

pub(crate) static DEADLINE_MS: HeaderName = HeaderName::from_static("quorate-deadline-ms");
static SESSION: HeaderName = HeaderName::from_static("quorate-session");
static SEQ: HeaderName = HeaderName::from_static("quorate-seq");
static ACKED: HeaderName = HeaderName::from_static("quorate-acked");

/// Parses the header `name` as a number, if it is present.
fn number<T: FromStr>(
    app: &dyn Responder,
    headers: &HeaderMap,
    name: &HeaderName,
) -> Result<Option<T>, Problem>
where
    T::Err: Display,
{
    let Some(value) = headers.get(name) else { return Ok(None) };
    let text = value.to_str().unwrap_or_default();
    let invalid = |error: T::Err| Problem::bad_request(app, format!("{name}: {error}"));
    text.trim().parse().map(Some).map_err(invalid)
}

/// The variable part of the path. Each route has one.
pub(crate) fn path<T>(
    app: &dyn Responder,
    path: Result<Path<T>, PathRejection>,
) -> Result<T, Problem> {
    path.map(|Path(part)| part).map_err(|error| not_utf8(app, error.body_text()))
}

/// The name of a job or a lock. Browsers resolve `.` and `..` in a path, so `-` there stands for the parameter `name`.
pub(crate) fn name(app: &dyn Responder, in_path: String, uri: &Uri) -> Result<String, Problem> {
    #[derive(serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Named {
        name: Option<String>,
    }
    if in_path != "-" {
        return Ok(in_path);
    }
    Ok(query::<Named>(app, uri)?.name.unwrap_or(in_path))
}

/// The query parameters.
pub(crate) fn query<T: DeserializeOwned>(app: &dyn Responder, uri: &Uri) -> Result<T, Problem> {
    // The query parser replaces invalid bytes with U+FFFD, so different keys would look the same.
    if uri.query().is_some_and(|query| !is_text(query)) {
        return Err(not_utf8(app, "the query is not UTF-8"));
    }
    let query = Query::try_from_uri(uri).map(|Query(query)| query);
    query.map_err(|error| body::unreadable(app, error.body_text()))
}

fn is_text(query: &str) -> bool {
    percent_decode_str(query).decode_utf8().is_ok()
}

fn not_utf8(app: &dyn Responder, detail: impl Into<String>) -> Problem {
    let hint = "send a binary key as base64url with `?key_encoding=base64url`";
    Problem::bad_request(app, detail).with_hint(Some(hint.to_owned()))
}

/// How long the client waits for the response: `Quorate-Deadline-Ms`.
pub(crate) fn deadline(app: &dyn Responder, headers: &HeaderMap) -> Result<Duration, Problem> {
    deadline_or(app, headers, DEADLINE)
}

/// As [`deadline`], for a call that needs another `default`.
pub(crate) fn deadline_or(
    app: &dyn Responder,
    headers: &HeaderMap,
    default: Duration,
) -> Result<Duration, Problem> {
    // A number too large for `u64` is capped like any other large number.
    let is_digits = |value: &HeaderValue| value.as_bytes().iter().all(u8::is_ascii_digit);
    if headers.get(&DEADLINE_MS).is_some_and(|value| value.len() > 19 && is_digits(value)) {
        return Ok(DEADLINE_MAX);
    }
    let requested = number::<u64>(app, headers, &DEADLINE_MS)?.map(Duration::from_millis);
    // A `State` sends no write without any time, whereas this header's 0 means "send it, but don't wait".
    Ok(requested.unwrap_or(default).clamp(Duration::from_nanos(1), DEADLINE_MAX))
}

/// The session and sequence number that make a retried write idempotent: `Quorate-Session`, `-Seq`, `-Acked`.
pub(crate) fn tag(app: &dyn Responder, headers: &HeaderMap) -> Result<Option<Tag>, Problem> {
    let session = number::<u64>(app, headers, &SESSION)?;
    let seq = number::<u64>(app, headers, &SEQ)?;
    let acked = number::<u64>(app, headers, &ACKED)?.unwrap_or(0);
    match (session, seq) {
        (None, None) => Ok(None),
        // This number marks resubmitted writes that were rolled back, and is never a session.
        (Some(u64::MAX), Some(_)) => Err(Problem::bad_request(app, "there is no such session")),
        (Some(session), Some(seq)) if seq > 0 => {
            Ok(Some(Tag { session: SessionId(session), seq, acked }))
        }
        (Some(_), Some(_)) => Err(Problem::bad_request(app, "Quorate-Seq counts from 1")),
        _ => {
            Err(Problem::bad_request(app, "Quorate-Session and Quorate-Seq must be sent together"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::is_text;

    #[test]
    fn a_query_is_read_only_if_it_is_text() {
        for text in ["", "after=a", "prefix=%C3%A4&after=%ef%bf%bd", "prefix=%", "prefix=%zz"] {
            assert!(is_text(text), "{text}");
        }
        for bytes in ["prefix=%FF", "prefix=%C3", "prefix=%C3&after=%A4", "prefix=%C3%%A4"] {
            assert!(!is_text(bytes), "{bytes}");
        }
    }
}
