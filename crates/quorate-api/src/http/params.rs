//! Reads the path, query and headers of a request: keys, deadline, session, forwarding.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Query};
use axum::http::header::{CONTENT_RANGE, HeaderName, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use axum::http::{HeaderMap, HeaderValue, Uri};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use quorate::{SessionId, Tag};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::body;
use super::problem::Problem;
use crate::app::{App, DEADLINE, DEADLINE_MAX};

static DEADLINE_MS: HeaderName = HeaderName::from_static("quorate-deadline-ms");
static FORWARD: HeaderName = HeaderName::from_static("quorate-forward");
static SESSION: HeaderName = HeaderName::from_static("quorate-session");
static SEQ: HeaderName = HeaderName::from_static("quorate-seq");
static ACKED: HeaderName = HeaderName::from_static("quorate-acked");

/// The number in the header `name`.
fn number<T: FromStr>(
    app: &App,
    headers: &HeaderMap,
    name: &HeaderName,
) -> Result<Option<T>, Problem>
where
    T::Err: Display,
{
    let Some(value) = headers.get(name) else { return Ok(None) };
    let text = value.to_str().unwrap_or_default();
    let wrong = |error: T::Err| Problem::bad_request(app, format!("{name}: {error}"));
    text.trim().parse().map(Some).map_err(wrong)
}

/// The variable part of the path. Each route has one.
pub(crate) fn path<T>(app: &App, path: Result<Path<T>, PathRejection>) -> Result<T, Problem> {
    path.map(|Path(part)| part).map_err(|error| no_text(app, error.body_text()))
}

/// The query parameters.
pub(crate) fn query<T: DeserializeOwned>(app: &App, uri: &Uri) -> Result<T, Problem> {
    if uri.query().is_some_and(|query| !is_text(query)) {
        return Err(no_text(app, "the query is not UTF-8"));
    }
    let query = Query::try_from_uri(uri).map(|Query(query)| query);
    query.map_err(|error| body::unreadable(app, error.body_text()))
}

/// Whether the percent-encoded bytes of `query` are UTF-8. The query parser replaces invalid bytes
/// by U+FFFD, and would so confuse different keys.
fn is_text(query: &str) -> bool {
    let mut bytes = Vec::with_capacity(query.len());
    for part in query.split('%').skip(1) {
        let code = part.get(..2).and_then(|code| u8::from_str_radix(code, 16).ok());
        let (byte, rest) = code.map_or((b'%', part), |byte| (byte, &part[2..]));
        bytes.push(byte);
        bytes.extend_from_slice(rest.as_bytes());
    }
    std::str::from_utf8(&bytes).is_ok()
}

fn no_text(app: &App, detail: impl Into<String>) -> Problem {
    let hint = "send a binary key as base64url with `?key_encoding=base64url`";
    Problem::bad_request(app, detail).with_hint(Some(hint.to_owned()))
}

/// How long the client waits for the answer: `Quorate-Deadline-Ms`.
pub(crate) fn deadline(app: &App, headers: &HeaderMap) -> Result<Duration, Problem> {
    // A number too large for `u64` is capped like any other large number.
    let digits = |value: &HeaderValue| value.as_bytes().iter().all(u8::is_ascii_digit);
    if headers.get(&DEADLINE_MS).is_some_and(|value| value.len() > 19 && digits(value)) {
        return Ok(DEADLINE_MAX);
    }
    let asked = number::<u64>(app, headers, &DEADLINE_MS)?.map(Duration::from_millis);
    Ok(asked.unwrap_or(DEADLINE).min(DEADLINE_MAX))
}

/// Whether the client forbids forwarding: `Quorate-Forward: never`.
pub(crate) fn forbids_forwarding(headers: &HeaderMap) -> bool {
    headers
        .get(&FORWARD)
        .is_some_and(|value| value.as_bytes().trim_ascii().eq_ignore_ascii_case(b"never"))
}

/// Refuses conditional writes such as `If-Match`. Ignoring the condition would overwrite newer
/// values.
pub(crate) fn refuse_conditions(app: &App, headers: &HeaderMap) -> Result<(), Problem> {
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

/// The session and number of a retried mutation: `Quorate-Session`, `-Seq`, `-Acked`.
pub(crate) fn tag(app: &App, headers: &HeaderMap) -> Result<Option<Tag>, Problem> {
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

/// How an answer or request represents bytes as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Encoding {
    #[default]
    Utf8,
    Base64,
}

/// The bytes of `text`.
pub(crate) fn bytes_of(app: &App, text: String, encoding: Encoding) -> Result<Bytes, Problem> {
    match encoding {
        Encoding::Utf8 => Ok(Bytes::from(text)),
        Encoding::Base64 => STANDARD.decode(text).map(Bytes::from).map_err(|error| {
            Problem::bad_request(app, format!("the value is not base64: {error}"))
        }),
    }
}

/// `bytes` as text: unchanged if they are UTF-8, else as base64.
pub(crate) fn text_of(bytes: &[u8]) -> (String, Encoding) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (text.to_owned(), Encoding::Utf8),
        Err(_) => (STANDARD.encode(bytes), Encoding::Base64),
    }
}

/// The encoding of keys in paths and answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum KeyEncoding {
    #[default]
    Utf8,
    Base64url,
}

/// The bytes of a key from the path, which is percent-decoded already.
pub(crate) fn key_of(app: &App, text: String, encoding: KeyEncoding) -> Result<Bytes, Problem> {
    match encoding {
        KeyEncoding::Utf8 => Ok(Bytes::from(text)),
        KeyEncoding::Base64url => {
            URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).map(Bytes::from).map_err(|error| {
                Problem::bad_request(app, format!("the key is not base64url: {error}"))
            })
        }
    }
}

/// The bytes of a key that is read or written. It must not be empty or too long.
pub(crate) fn one_key(app: &App, text: String, encoding: KeyEncoding) -> Result<Bytes, Problem> {
    let key = key_of(app, text, encoding)?;
    if key.is_empty() {
        // No path can name an empty key.
        return Err(Problem::bad_request(app, "a key has at least one byte"));
    }
    let limit = quorate_dist_state::Limits::default().key_bytes_max;
    if key.len() as u64 > limit {
        return Err(Problem::too_large(app, format!("a key has at most {limit} bytes")));
    }
    Ok(key)
}

/// A key as text in the requested encoding, or as base64url if it is not UTF-8.
pub(crate) fn key_text(key: &[u8], encoding: KeyEncoding) -> (String, KeyEncoding) {
    match (std::str::from_utf8(key), encoding) {
        (Ok(text), KeyEncoding::Utf8) => (text.to_owned(), encoding),
        _ => (URL_SAFE_NO_PAD.encode(key), KeyEncoding::Base64url),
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
