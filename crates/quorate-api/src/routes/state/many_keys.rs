//! The routes for many keys at once: pages, counts, reads of a list of keys, and the delete of a prefix.

use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Uri};
use axum::response::Response;
use bytes::Bytes;
use quorate::parts::{Found, KeyScan, Listed, Query, ReadLevel};
use quorate::state::{ConsistencyLevel, Revision};
use quorate_dist_state::internal::{PAGE_MAX, one_for_each};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::execute::{read_at, read_large, writer, wrong_reply};
use super::kv::{read_delete_body, write_level};
use super::read_levels::{Consistency, Freshness};
use super::response_bodies::ItemBody;
use crate::app::App;
use crate::http::encoding::{KeyEncoding, item_size, key_of, one_key};
use crate::http::meta::{ok, ok_at};
use crate::http::problem::Problem;
use crate::http::{body, params};
use crate::memory_budget::Reserved;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct PageParams {
    prefix: String,
    limit: Option<u32>,
    after: Option<String>,
    reverse: bool,
    consistency: Consistency,
    max_age_ms: Option<u64>,
    max_entries: Option<u64>,
    session: Option<u64>,
    key_encoding: KeyEncoding,
}

#[derive(Debug, Serialize)]
struct PageBody<'a> {
    items: Vec<ItemBody<'a>>,
    more: bool,
}

/// `GET /v1/kv?prefix=`
pub(crate) async fn page(
    State(app): State<App>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let PageParams {
        prefix,
        limit,
        after,
        reverse,
        consistency,
        max_age_ms,
        max_entries,
        session,
        key_encoding,
    } = params::query(&app, &uri)?;
    let level = consistency.level(&app, Freshness { max_age_ms, max_entries, session })?;
    // Forms send an empty field for the first page, and no key comes before the empty one.
    let after = after.filter(|after| !(reverse && after.is_empty()));
    let scan = KeyScan {
        prefix: key_of(&app, prefix, key_encoding)?,
        after: after.map(|after| key_of(&app, after, key_encoding)).transpose()?,
        limit: limit.unwrap_or(PAGE_MAX).min(PAGE_MAX),
        reverse,
        keys_only: false,
    };
    let (found, revision, reserved) = read_page(&app, &headers, scan, level).await?;
    let body = match &found {
        Found::Listed { items, more } => {
            let items = items.iter().map(|listed| ItemBody::with_ttl(listed, key_encoding));
            PageBody { items: items.collect(), more: *more }
        }
        Found::Page { items, more } => {
            let items = items.iter().map(|(key, item)| ItemBody::of(key, item, key_encoding));
            PageBody { items: items.collect(), more: *more }
        }
        _ => return Err(wrong_reply(&app).without_effect()),
    };
    Ok(reserved.until_sent(read_response(&app, revision, body)))
}

/// During an upgrade, a leader of 0.1.3 can still serve a forward page, but without the TTLs.
async fn read_page(
    app: &App,
    headers: &HeaderMap,
    scan: KeyScan,
    level: ReadLevel,
) -> Result<(Found, Revision, Reserved), Problem> {
    match read_large(app, headers, Query::Scan(scan.clone()), level, size_of_items).await {
        Err(problem) if problem.needs_upgrade() && !scan.reverse => {
            let KeyScan { prefix, after, limit, .. } = scan;
            let query = Query::Range { prefix, after, limit };
            read_large(app, headers, query, level, size_of_items).await
        }
        result => result,
    }
}

fn size_of_items(found: &Found) -> usize {
    let size = |listed: &Listed| item_size(&listed.key, &listed.item.value);
    match found {
        Found::Listed { items, .. } => items.iter().map(size).sum(),
        Found::Page { items, .. } => {
            items.iter().map(|(key, item)| item_size(key, &item.value)).sum()
        }
        _ => 0,
    }
}

fn read_response(app: &App, revision: Revision, body: impl Serialize) -> Response {
    let mut response = ok_at(app, revision.0, body);
    response.headers_mut().insert("quorate-revision", HeaderValue::from(revision.0));
    response
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct CountParams {
    prefix: String,
    key_encoding: KeyEncoding,
}

#[derive(Debug, Serialize)]
struct CountBody {
    keys: u64,
    bytes: u64,
}

/// `GET /v1/count?prefix=`
pub(crate) async fn count(
    State(app): State<App>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let CountParams { prefix, key_encoding } = params::query(&app, &uri)?;
    let query = Query::Count { prefix: key_of(&app, prefix, key_encoding)? };
    match read_at(&app, &headers, query, ReadLevel::Linearizable).await? {
        (Found::Count { keys, bytes }, revision) => {
            Ok(read_response(&app, revision, CountBody { keys, bytes }))
        }
        _ => Err(wrong_reply(&app).without_effect()),
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct GetManyParams {
    key_encoding: KeyEncoding,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct GetManyRequest {
    keys: Vec<String>,
}

#[derive(Debug, Serialize)]
struct GetManyBody<'a> {
    /// One for each key; `null` if it doesn't exist.
    items: Vec<Option<ItemBody<'a>>>,
}

/// `POST /v1/get-many`
pub(crate) async fn get_many(
    State(app): State<App>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let GetManyParams { key_encoding } = params::query(&app, &uri)?;
    let GetManyRequest { keys } = body::json(&app, &body)?;
    let keys = keys.into_iter().map(|key| one_key(&app, key, key_encoding));
    let keys: Vec<Bytes> = keys.collect::<Result<_, _>>()?;
    let query = Query::GetMany { keys: keys.clone() };
    let (found, revision, reserved) =
        read_large(&app, &headers, query, ReadLevel::Linearizable, size_of_items).await?;
    let found =
        one_for_each(&keys, found).map_err(|error| Problem::too_large(&app, error.to_string()))?;
    let items = found.iter().map(|found| Some(ItemBody::with_ttl(found.as_ref()?, key_encoding)));
    Ok(reserved.until_sent(read_response(&app, revision, GetManyBody { items: items.collect() })))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct DeleteParams {
    prefix: String,
    key_encoding: KeyEncoding,
    consistency: Option<ConsistencyLevel>,
}

#[derive(Debug, Serialize)]
struct DeletedBody {
    deleted: u64,
}

/// `DELETE /v1/kv?prefix=`
pub(crate) async fn delete_prefix(
    State(app): State<App>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let DeleteParams { prefix, key_encoding, consistency } = params::query(&app, &uri)?;
    let prefix = key_of(&app, prefix, key_encoding)?;
    let level = write_level(&app, consistency, read_delete_body(&app, &body)?)?;
    let state = writer(&app, &headers, level)?;
    // The handle's timeout applies to each batch, but the request's to all of them.
    match timeout(state.timeout(), state.delete_prefix(prefix)).await {
        Ok(Ok(deleted)) => Ok(ok(&app, DeletedBody { deleted })),
        Ok(Err(error)) if error.unknown_outcome().is_none() => Err(Problem::of_error(&app, &error)),
        Ok(Err(error)) => Err(Problem::partly_deleted(&app, error.to_string())),
        Err(_) => Err(Problem::partly_deleted(&app, "the deadline has passed".to_owned())),
    }
}
