//! `/v1/ttl`, and the field `ttl_ms` of writes.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use bytes::Bytes;
use quorate::parts::{Found, Query, ReadLevel};
use quorate::state::{Item, Op, Revision};
use quorate_core::millis;
use quorate_kv::internal::{ttl_in, ttl_query};
use serde::{Deserialize, Serialize};

use super::execute::{read_at, wrong_reply};
use crate::app::App;
use crate::http::encoding::{KeyEncoding, key_text, one_key};
use crate::http::meta::ok_at;
use crate::http::params;
use crate::http::problem::Problem;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct TtlParams {
    key_encoding: KeyEncoding,
}

#[derive(Debug, Serialize)]
struct TtlBody {
    /// `null` if the key has no TTL.
    ttl_ms: Option<u64>,
}

/// `GET /v1/ttl/{key}`
pub(crate) async fn read(
    State(app): State<App>,
    key: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let TtlParams { key_encoding } = params::query(&app, &uri)?;
    let key = one_key(&app, params::path(&app, key)?, key_encoding)?;
    let (ttl, revision) = item(&app, &headers, ttl_query(&key)).await?;
    if ttl.is_none() {
        // The key had no TTL at `revision`. If it is missing or younger than that, it was absent during this call.
        let (found, _) = item(&app, &headers, Query::Get { key: key.clone() }).await?;
        if found.is_none_or(|found| found.create_revision > revision) {
            let (text, _) = key_text(&key, key_encoding);
            return Err(Problem::not_found(&app, format!("there is no key `{text}`")));
        }
    }
    let ttl_ms = ttl.as_ref().and_then(ttl_in).map(millis);
    Ok(ok_at(&app, revision.0, TtlBody { ttl_ms }))
}

async fn item(
    app: &App,
    headers: &HeaderMap,
    query: Query,
) -> Result<(Option<Item>, Revision), Problem> {
    match read_at(app, headers, query, ReadLevel::Linearizable).await? {
        (Found::Item(item), revision) => Ok((item, revision)),
        _ => Err(wrong_reply(app).without_effect()),
    }
}

/// Sets `key`, permanently or with a TTL.
pub(super) const fn set_op(key: Bytes, value: Bytes, ttl_ms: Option<u64>) -> Op {
    match ttl_ms {
        Some(ttl_ms) => Op::SetWithTtl { key, value, ttl_ms },
        None => Op::Set { key, value },
    }
}

pub(super) fn one_ttl(
    app: &App,
    in_query: Option<u64>,
    in_body: Option<u64>,
) -> Result<Option<u64>, Problem> {
    if in_query.is_some() && in_body.is_some() && in_query != in_body {
        return Err(Problem::bad_request(
            app,
            "`ttl_ms` differs in the query and the body: give it only once",
        ));
    }
    Ok(in_body.or(in_query))
}
