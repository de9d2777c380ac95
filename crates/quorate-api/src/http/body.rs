//! Reads request bodies within the limits for size, time and memory, and parses them as strict
//! JSON.

use std::fmt::Display;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Response};
use bytes::{Bytes, BytesMut};
use quorate::Failure;
use serde::de::DeserializeOwned;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

use super::problem::Problem;
use super::responder::Responder;
use crate::request_limits::{BODY_MAX, DEADLINE_MAX};

/// The body of a request that takes none.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoFields {}

/// Receives the whole body before the handler runs. Returns the permit for its memory.
///
/// If a server answers before it has read the body, the connection closes, and a client that is
/// still sending may never see the response. Bodies are small, so reading them first costs little.
pub(crate) async fn read<B>(
    app: &dyn Responder,
    request: hyper::Request<B>,
) -> Result<(Request, Option<SemaphorePermit<'_>>), Response>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let (parts, body) = request.into_parts();
    if body.is_end_stream() {
        return Ok((Request::from_parts(parts, Body::empty()), None));
    }
    match timeout(BODY_WAIT, collect_body(app, body, app.bodies().try_acquire().ok())).await {
        Ok(Ok((bytes, permit))) => {
            Ok((Request::from_parts(parts, Body::from(bytes)), Some(permit)))
        }
        Ok(Err(problem)) => Err(problem.into_response()),
        Err(_) => {
            let close = (header::CONNECTION, HeaderValue::from_static("close"));
            Err(([close], Problem::body_late(app, BODY_WAIT)).into_response())
        }
    }
}

/// Reads the whole body, and extends `permit` to its size. If the body is too large or no memory is free, up to
/// [`READ_MAX`] bytes are read and dropped.
async fn collect_body<'a, B>(
    app: &'a dyn Responder,
    mut body: B,
    mut permit: Option<SemaphorePermit<'a>>,
) -> Result<(Bytes, SemaphorePermit<'a>), Problem>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    let mut bytes = BytesMut::new();
    let mut size = 0;
    while let Some(data) = next_data(app, &mut body).await? {
        size += data.len();
        if size > READ_MAX {
            break;
        }
        permit = match permit {
            Some(permit) if size <= BODY_MAX => reserve(app, permit, size),
            _ => None,
        };
        if permit.is_some() {
            bytes.extend_from_slice(&data);
        } else {
            bytes = BytesMut::new();
        }
    }
    if size > BODY_MAX {
        return Err(Problem::too_large(
            app,
            format!("a request body may have at most {BODY_MAX} bytes"),
        ));
    }
    let permit = permit.ok_or_else(|| Problem::of_failure(app, &Failure::Overloaded))?;
    Ok((bytes.freeze(), permit))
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
pub(crate) async fn discard<B>(app: &dyn Responder, body: B)
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Display,
{
    // A slow client loses its connection.
    let _ = timeout(BODY_WAIT, collect_body(app, body, None)).await;
}

/// Extends the permit to `size` bytes, if that much memory is free.
fn reserve<'a>(
    app: &'a dyn Responder,
    mut permit: SemaphorePermit<'a>,
    size: usize,
) -> Option<SemaphorePermit<'a>> {
    let missing = size.div_ceil(1 << 10).saturating_sub(permit.num_permits());
    let more = app.bodies().try_acquire_many(u32::try_from(missing).ok()?).ok()?;
    permit.merge(more);
    Some(permit)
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
