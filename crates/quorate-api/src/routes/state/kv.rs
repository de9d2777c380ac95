//! `/v1/kv/{key}`: reads and writes of single keys.

use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, Uri, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use quorate::parts::{Found, Query};
use quorate::state::{ConsistencyLevel, Expected, Item, Op, Reply, Revision};
use quorate_kv::SessionId;
use quorate_kv::internal::swap_op;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::execute::{read_large, write, wrong_reply};
use super::read_levels::{Consistency, Freshness};
use super::response_bodies::{CopiesBody, ItemBody};
use super::ttl::{one_ttl, set_op};
use crate::app::App;
use crate::http::encoding::{Encoding, KeyEncoding, bytes_of, item_size, key_text, one_key};
use crate::http::meta::{ok, ok_at};
use crate::http::problem::Problem;
use crate::http::{body, params};
use crate::memory_budget::Reserved;

/// The media type of a body that is the value itself, without JSON.
const RAW: &str = "application/octet-stream";

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ReadParams {
    consistency: Consistency,
    key_encoding: KeyEncoding,
    max_age_ms: Option<u64>,
    max_entries: Option<u64>,
    session: Option<u64>,
    revision: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct KeyParams {
    key_encoding: KeyEncoding,
    /// How many nodes must store the write before it is acknowledged.
    consistency: Option<ConsistencyLevel>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct PutParams {
    key_encoding: KeyEncoding,
    consistency: Option<ConsistencyLevel>,
    ttl_ms: Option<u64>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct PutBody {
    value: String,
    #[serde(default)]
    encoding: Encoding,
    /// The key is deleted when this session ends.
    session: Option<u64>,
    ttl_ms: Option<u64>,
    consistency: Option<ConsistencyLevel>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct CasBody {
    /// The expected value; `null` expects an absent key. Without the field, `expected_revision`
    /// applies.
    #[serde(default, deserialize_with = "body::deserialize_present")]
    expected: Option<Option<String>>,
    expected_revision: Option<u64>,
    #[serde(default, deserialize_with = "body::deserialize_present")]
    value: Option<Option<String>>,
    #[serde(default)]
    encoding: Encoding,
    #[serde(default)]
    expected_encoding: Encoding,
    /// Applies only if the swap creates the key.
    ttl_ms: Option<u64>,
}

#[derive(Debug, Serialize)]
struct WrittenBody {
    /// `null` if the write is not applied yet.
    mod_revision: Option<u64>,
    version: Option<u64>,
    #[serde(flatten)]
    copies: CopiesBody,
}

#[derive(Debug, Serialize)]
struct DeletedBody {
    deleted: bool,
    #[serde(flatten)]
    copies: CopiesBody,
}

#[derive(Debug, Serialize)]
struct SwappedBody<'a> {
    swapped: bool,
    current: Option<ItemBody<'a>>,
    #[serde(flatten)]
    copies: CopiesBody,
}

/// `GET /v1/kv/{key}`
pub(crate) async fn read(
    State(app): State<App>,
    key: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let ReadParams { consistency, key_encoding, max_age_ms, max_entries, session, revision } =
        params::query(&app, &uri)?;
    if revision.is_some() {
        return Err(Problem::not_implemented(&app, "reads of an earlier revision"));
    }
    let key = one_key(&app, params::path(&app, key)?, key_encoding)?;
    let level = consistency.level(&app, Freshness { max_age_ms, max_entries, session })?;
    let is_raw = prefers_raw(&headers);
    let size_of = |found: &Found| match found {
        Found::Item(Some(item)) if is_raw => item.value.len(),
        Found::Item(Some(item)) => item_size(&key, &item.value),
        _ => 0,
    };
    let query = Query::Get { key: key.clone() };
    let (found, revision, reserved) = read_large(&app, &headers, query, level, size_of).await?;
    let Found::Item(item) = found else { return Err(wrong_reply(&app).without_effect()) };
    let mut response = match item {
        Some(item) if is_raw => raw_item(item),
        Some(item) => ok_at(&app, revision.0, ItemBody::of(&key, &item, key_encoding)),
        None => {
            let (text, _) = key_text(&key, key_encoding);
            let problem = Problem::not_found(&app, format!("there is no key `{text}`"));
            problem.at(revision.0).into_response()
        }
    };
    // A raw body has no `meta`, and the response to HEAD has no body.
    response.headers_mut().insert("quorate-revision", HeaderValue::from(revision.0));
    Ok(reserved.until_sent(response))
}

/// Whether a media type is [`RAW`]. The comparison ignores case and parameters.
fn is_raw(kind: &[u8]) -> bool {
    let name = kind.split(|byte| matches!(byte, b';' | b',')).next().unwrap_or_default();
    name.trim_ascii().eq_ignore_ascii_case(RAW.as_bytes())
}

/// Whether the client lists [`RAW`] first among the media types that it accepts.
fn prefers_raw(headers: &HeaderMap) -> bool {
    headers.get(header::ACCEPT).is_some_and(|accept| is_raw(accept.as_bytes()))
}

fn raw_item(item: Item) -> Response {
    let numbers = [
        ("quorate-create-revision", item.create_revision.0),
        ("quorate-mod-revision", item.mod_revision.0),
        ("quorate-version", item.version),
    ];
    let mut response = ([(header::CONTENT_TYPE, RAW)], item.value).into_response();
    for (name, number) in numbers {
        response.headers_mut().insert(name, HeaderValue::from(number));
    }
    response
}

/// `PUT /v1/kv/{key}`
pub(crate) async fn put(
    State(app): State<App>,
    key: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let PutParams { key_encoding, consistency: mut level, ttl_ms: ttl_in_query } =
        params::query(&app, &uri)?;
    let key = one_key(&app, params::path(&app, key)?, key_encoding)?;
    let has_raw_body =
        headers.get(header::CONTENT_TYPE).is_some_and(|kind| is_raw(kind.as_bytes()));
    let op = if has_raw_body {
        set_op(key, body, ttl_in_query)
    } else {
        let PutBody { value, encoding, session, ttl_ms, consistency } = body::json(&app, &body)?;
        level = write_level(&app, level, consistency)?;
        let value = bytes_of(&app, value, encoding)?;
        match (session, one_ttl(&app, ttl_in_query, ttl_ms)?) {
            (None, ttl_ms) => set_op(key, value, ttl_ms),
            (Some(session), None) => Op::Keep { session: SessionId(session), key, value },
            (Some(_), Some(_)) => {
                return Err(Problem::bad_request(&app, "give either `session` or `ttl_ms`"));
            }
        }
    };
    let ran = write(&app, &headers, op, level).await?;
    let copies = CopiesBody::of(&ran);
    let (mod_revision, version) = match ran.reply {
        Reply::Set { mod_revision, version } => (Some(mod_revision.0), Some(version)),
        Reply::Pending => (None, None),
        _ => return Err(wrong_reply(&app)),
    };
    let body = WrittenBody { mod_revision, version, copies };
    Ok(match mod_revision {
        Some(revision) => ok_at(&app, revision, body),
        None => ok(&app, body),
    })
}

/// `DELETE /v1/kv/{key}`
pub(crate) async fn remove(
    State(app): State<App>,
    key: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let KeyParams { key_encoding, consistency } = params::query(&app, &uri)?;
    let key = one_key(&app, params::path(&app, key)?, key_encoding)?;
    let level = write_level(&app, consistency, read_delete_body(&app, &body)?)?;
    let ran = write(&app, &headers, Op::Delete { key }, level).await?;
    let copies = CopiesBody::of(&ran);
    match ran.reply {
        Reply::Deleted { deleted, revision } => {
            Ok(ok_at(&app, revision.0, DeletedBody { deleted, copies }))
        }
        _ => Err(wrong_reply(&app)),
    }
}

/// The consistency level in the body of a `DELETE`. Some clients send a body with every request, so anything else is
/// ignored, except for a condition, which the caller would rely on.
pub(super) fn read_delete_body(
    app: &App,
    bytes: &[u8],
) -> Result<Option<ConsistencyLevel>, Problem> {
    let fields: Value = match serde_json::from_slice(bytes) {
        Err(error) if bytes.trim_ascii_start().starts_with(b"{") => {
            return Err(Problem::bad_request(app, format!("the body is not valid JSON: {error}")));
        }
        parsed => parsed.unwrap_or_default(),
    };
    // Only an expectation is a condition even if it is null.
    let expects = ["expected", "expected_revision"].iter().any(|name| fields.get(name).is_some());
    let is_set = |name: &&str| !fields[name].is_null() && fields[name] != Value::Array(Vec::new());
    if expects || ["revision", "lock", "lock_id", "fencing_token", "conditions"].iter().any(is_set)
    {
        let detail = "DELETE takes no condition: use POST /v1/kv/KEY/cas with a `value` of null, or \
                      POST /v1/txn to require a lock";
        return Err(Problem::bad_request(app, detail));
    }
    Option::deserialize(&fields["consistency"])
        .map_err(|error| Problem::bad_request(app, error.to_string()))
}

pub(super) fn write_level(
    app: &App,
    in_query: Option<ConsistencyLevel>,
    in_body: Option<ConsistencyLevel>,
) -> Result<Option<ConsistencyLevel>, Problem> {
    if in_body.is_some() && in_body < in_query {
        let detail = "`consistency` is weaker in the body than in the query: give it only once";
        return Err(Problem::bad_request(app, detail));
    }
    Ok(in_body.or(in_query))
}

/// `POST /v1/kv/{key}/cas`
pub(crate) async fn compare_and_swap(
    State(app): State<App>,
    key: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let KeyParams { key_encoding, consistency } = params::query(&app, &uri)?;
    let key = one_key(&app, params::path(&app, key)?, key_encoding)?;
    let cas: CasBody = body::json(&app, &body)?;
    let Some(value) = cas.value else {
        return Err(Problem::bad_request(&app, "`value` is missing; null deletes the key"));
    };
    let expected = match (cas.expected, cas.expected_revision) {
        (Some(None), None) => Expected::Absent,
        (Some(Some(text)), None) => Expected::Value(bytes_of(&app, text, cas.expected_encoding)?),
        (None, Some(revision)) => Expected::Revision(Revision(revision)),
        _ => {
            let detail = "give either `expected` (null = absent) or `expected_revision`";
            return Err(Problem::bad_request(&app, detail));
        }
    };
    let new = value.map(|text| bytes_of(&app, text, cas.encoding)).transpose()?;
    let op = match (new, cas.ttl_ms) {
        (new, None) => Op::CompareAndSwap { key: key.clone(), expected, new },
        (Some(value), Some(ttl_ms)) => {
            swap_op(key.clone(), expected, value, Some(Duration::from_millis(ttl_ms)))
        }
        (None, Some(_)) => return Err(Problem::bad_request(&app, "a delete takes no `ttl_ms`")),
    };
    let ran = write(&app, &headers, op, consistency).await?;
    let copies = CopiesBody::of(&ran);
    match ran.reply {
        Reply::Swapped { swapped, current, revision } => {
            let reserved = match &current {
                // Nothing has changed, so the response may be withheld.
                Some(item) if !swapped => app.memory.try_for_response(item_size(&key, &item.value)),
                _ => Some(Reserved::default()),
            };
            let reserved = reserved.ok_or_else(|| Problem::no_memory(&app))?;
            let current = current.as_ref().map(|item| ItemBody::of(&key, item, key_encoding));
            Ok(reserved.until_sent(ok_at(
                &app,
                revision.0,
                SwappedBody { swapped, current, copies },
            )))
        }
        _ => Err(wrong_reply(&app)),
    }
}
