//! Reads request bodies within the limits for size, time and memory, and parses them as strict
//! JSON.

use std::fmt::Display;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use bytes::{Bytes, BytesMut};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::params::deadline;
use super::problem::Problem;
use super::responder::Responder;
use crate::memory_budget::{MEDIUM_BODY, Reserved, SMALL_BODY, memory_wait};
use crate::request_limits::{BODY_MAX, DEADLINE_MAX};

/// The body of a request that takes none.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoFields {}

/// Receives the whole body before the handler runs. Also returns the memory that it has reserved.
///
/// If a server answers before it has read the body, the connection closes, and a client that is
/// still sending may never see the response. Bodies are small, so reading them first costs little.
pub(crate) async fn read<B>(
    app: &dyn Responder,
    request: hyper::Request<B>,
) -> Result<(Request, Reserved), Response>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let (parts, mut body) = request.into_parts();
    if body.is_end_stream() {
        return Ok((Request::from_parts(parts, Body::empty()), Reserved::default()));
    }
    let receiving = async {
        let collected = collect(app, &parts.headers, &mut body).await;
        if collected.is_err() {
            skip_rest(app, &mut body).await;
        }
        collected
    };
    match timeout(BODY_WAIT, receiving).await {
        Ok(Ok((bytes, reserved))) => Ok((Request::from_parts(parts, Body::from(bytes)), reserved)),
        Ok(Err(problem)) => Err(problem.into_response()),
        Err(_) => {
            let close = (header::CONNECTION, HeaderValue::from_static("close"));
            Err(([close], Problem::body_late(app, BODY_WAIT)).into_response())
        }
    }
}

/// Reads the whole body. Beyond the size of a small one, it first waits for memory, and TCP holds the sender back.
async fn collect<B>(
    app: &dyn Responder,
    headers: &HeaderMap,
    body: &mut B,
) -> Result<(Bytes, Reserved), Problem>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let too_large =
        || Problem::too_large(app, format!("a request body may have at most {BODY_MAX} bytes"));
    let announced = body.size_hint().upper().map(|size| size.try_into().unwrap_or(usize::MAX));
    let size_max = announced.unwrap_or(BODY_MAX);
    if size_max > BODY_MAX {
        return Err(too_large());
    }
    let mut bytes = BytesMut::new();
    let mut reserved = Reserved::default();
    let mut room = SMALL_BODY;
    while let Some(data) = next_data(app, body).await? {
        let size = bytes.len() + data.len();
        if size > size_max {
            return Err(too_large());
        }
        if size > room {
            // Most bodies of unknown size are not large.
            room = announced.unwrap_or(if size <= MEDIUM_BODY { MEDIUM_BODY } else { BODY_MAX });
            let wait = memory_wait(deadline(app, headers)?);
            let waited = timeout(wait, app.memory().for_request(room)).await;
            reserved = waited.map_err(|_| Problem::no_memory(app))?;
            bytes.reserve(announced.unwrap_or(size) - bytes.len());
        }
        bytes.extend_from_slice(&data);
    }
    reserved.shrink_to(bytes.len());
    Ok((bytes.freeze(), reserved))
}

/// The next piece of `body`; `None` at its end. Trailers are ignored.
pub(crate) async fn next_data<B>(
    app: &dyn Responder,
    body: &mut B,
) -> Result<Option<Bytes>, Problem>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    match poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await.transpose() {
        Ok(frame) => Ok(frame.map(|frame| frame.into_data().unwrap_or_default())),
        Err(error) => Err(Problem::bad_request(app, format!("the body is truncated: {error}"))),
    }
}

/// Receives and drops the body of a refused request, so that its sender sees the response.
pub(crate) async fn discard<B>(app: &dyn Responder, mut body: B)
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    // A slow client loses its connection.
    let _ = timeout(BODY_WAIT, skip_rest(app, &mut body)).await;
}

/// Reads and drops up to [`READ_MAX`] bytes.
async fn skip_rest<B>(app: &dyn Responder, body: &mut B)
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let mut size = 0;
    while size <= READ_MAX
        && let Ok(Some(data)) = next_data(app, body).await
    {
        size += data.len();
    }
}

/// Parses the body as a JSON object. An empty body is an empty object.
pub(crate) fn json<T: DeserializeOwned>(app: &dyn Responder, body: &[u8]) -> Result<T, Problem> {
    let text: &[u8] = if body.is_empty() { b"{}" } else { body };
    // serde would also accept an array with the values of the fields.
    if text.iter().find(|byte| !byte.is_ascii_whitespace()) != Some(&b'{') {
        return Err(Problem::bad_request(app, "the body must be a JSON object"));
    }
    serde_json::from_slice(text).map_err(|error| unreadable(app, error.to_string()))
}

/// Distinguishes `null` from a missing field.
pub(crate) fn deserialize_present<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: serde::Deserialize<'de>,
{
    T::deserialize(deserializer).map(Some)
}

/// Converts an error message from serde to a problem. An unknown field gets a code of its own and a hint.
pub(crate) fn unreadable(app: &dyn Responder, detail: String) -> Problem {
    match detail.split_once("unknown field `") {
        Some((_, rest)) => {
            let hint = closest_field(rest);
            Problem::unknown_field(app, detail, hint)
        }
        None => Problem::bad_request(app, detail),
    }
}

/// Suggests the expected field that is most similar to the unknown one. `rest` comes from serde's
/// text "unknown field `x`, expected one of `a`, `b`".
fn closest_field(rest: &str) -> Option<String> {
    let (unknown, expected) = rest.split_once('`')?;
    let fields = expected.split('`').skip(1).step_by(2);
    fields
        .map(|field| (name_distance(unknown, field), field))
        .min()
        .map(|(_, field)| format!("did you mean `{field}`?"))
}

/// A rough distance between two names: the number of letters after their common prefix.
fn name_distance(a: &str, b: &str) -> usize {
    let common = a.chars().zip(b.chars()).take_while(|(x, y)| x == y).count();
    a.len().max(b.len()) - common
}

/// How long a body may take to arrive: the longest deadline of a request.
const BODY_WAIT: Duration = DEADLINE_MAX;

/// How many bytes of an oversized body are read, so that its sender sees the response.
const READ_MAX: usize = 4 * BODY_MAX;

#[cfg(test)]
mod tests {
    use super::closest_field;

    #[test]
    fn a_misspelt_field_gets_a_hint() {
        let rest = "ttl`, expected one of `value`, `session`, `ttl_ms`";
        assert_eq!(closest_field(rest).as_deref(), Some("did you mean `ttl_ms`?"));
        let rest = "valeu`, expected one of `value`, `encoding`";
        assert_eq!(closest_field(rest).as_deref(), Some("did you mean `value`?"));
    }
}
