//! `/v1/merged`: multi-master registers, counters and sets (CRDTs), which every data node can write.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use bytes::Bytes;
use quorate::merged::{ConsistencyLevel, MasterStatus, Merged, Write};
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::http::body;
use crate::http::encoding::{Encoding, KeyEncoding, bytes_of, key_of, text_of};
use crate::http::meta::{if_room, ok};
use crate::http::params::{self, deadline};
use crate::http::problem::Problem;

/// The maximum number of elements in a response.
const PAGE_MAX: usize = 1_000;

/// The maximum size of those elements, in bytes, as in a page of keys. A single element is always smaller.
const PAGE_BYTES_MAX: usize = 2 << 20;

type Name = Result<Path<String>, PathRejection>;

#[derive(Debug, Serialize)]
struct StatusBody {
    masters: Vec<MasterBody>,
    /// How far the latest write is ahead of the clock of this node.
    clock_ahead_seconds: f64,
}

#[derive(Debug, Serialize)]
struct MasterBody {
    node: String,
    reachable: bool,
    /// How many of the responding node's writes this master is not known to have.
    lag_writes: Option<u64>,
}

impl From<MasterStatus> for MasterBody {
    fn from(MasterStatus { master, reachable, lag }: MasterStatus) -> Self {
        Self { node: master.to_string(), reachable, lag_writes: lag }
    }
}

#[derive(Debug, Serialize)]
struct ValueBody {
    value: String,
    encoding: Encoding,
}

#[derive(Debug, Serialize)]
struct CountBody {
    count: i64,
}

#[derive(Debug, Serialize)]
struct ElementsBody {
    elements: Vec<ValueBody>,
    more: bool,
}

#[derive(Debug, Serialize)]
struct WrittenBody {
    written: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct SetParams {
    after: Option<String>,
    /// The encoding of `after`.
    key_encoding: KeyEncoding,
    /// How many elements to skip after that, for sets whose elements are too long for a URL.
    offset: usize,
}

/// Sets a register, or deletes it if `value` is `null`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RegisterBody {
    #[serde(default, deserialize_with = "body::deserialize_present")]
    value: Option<Option<String>>,
    #[serde(default)]
    encoding: Encoding,
    consistency: Option<ConsistencyLevel>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct CounterBody {
    add: i64,
    consistency: Option<ConsistencyLevel>,
}

/// Exactly one of `insert` and `remove`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SetBody {
    insert: Option<String>,
    remove: Option<String>,
    #[serde(default)]
    encoding: Encoding,
    consistency: Option<ConsistencyLevel>,
}

fn data(app: &App) -> Result<Merged, Problem> {
    app.node.merged().ok_or_else(|| Problem::not_merged(app))
}

fn value(bytes: &[u8]) -> ValueBody {
    let (value, encoding) = text_of(bytes);
    ValueBody { value: value.into_owned(), encoding }
}

async fn write(
    app: &App,
    headers: &HeaderMap,
    write: Write,
    level: Option<ConsistencyLevel>,
) -> Result<Response, Problem> {
    let mut data = data(app)?.within(deadline(app, headers)?);
    if let Some(level) = level {
        data = data.at_level(level);
    }
    let written = data.write(write).await;
    written.map_err(|error| Problem::of_merged(app, &error))?;
    Ok(ok(app, WrittenBody { written: true }))
}

/// `GET /v1/merged`
pub(crate) async fn status(State(app): State<App>) -> Result<Response, Problem> {
    let data = data(&app)?;
    let masters = data.status().into_iter().map(MasterBody::from).collect();
    let clock_ahead_seconds = data.clock_ahead().as_secs_f64();
    Ok(ok(&app, StatusBody { masters, clock_ahead_seconds }))
}

/// `GET /v1/merged/register/{name}`
pub(crate) async fn register(State(app): State<App>, name: Name) -> Result<Response, Problem> {
    let name = params::path(&app, name)?;
    match data(&app)?.get(&name) {
        Some(bytes) => if_room(&app, ok(&app, value(&bytes))),
        None => Err(Problem::not_found(&app, format!("there is no register `{name}`"))),
    }
}

/// `POST /v1/merged/register/{name}`
pub(crate) async fn write_register(
    State(app): State<App>,
    name: Name,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let name = params::path(&app, name)?.into();
    let RegisterBody { value, encoding, consistency } = body::json(&app, &body)?;
    let Some(value) = value else {
        return Err(Problem::bad_request(&app, "`value` is missing; null deletes the register"));
    };
    let change = match value {
        Some(value) => Write::Set { name, value: bytes_of(&app, value, encoding)? },
        None => Write::Delete { name },
    };
    write(&app, &headers, change, consistency).await
}

/// `GET /v1/merged/counter/{name}`
pub(crate) async fn counter(State(app): State<App>, name: Name) -> Result<Response, Problem> {
    let name = params::path(&app, name)?;
    Ok(ok(&app, CountBody { count: data(&app)?.count(&name) }))
}

/// `POST /v1/merged/counter/{name}`
pub(crate) async fn write_counter(
    State(app): State<App>,
    name: Name,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let name = params::path(&app, name)?.into();
    let CounterBody { add, consistency } = body::json(&app, &body)?;
    write(&app, &headers, Write::Add { name, by: add }, consistency).await
}

/// `GET /v1/merged/set/{name}`
pub(crate) async fn set(State(app): State<App>, name: Name, uri: Uri) -> Result<Response, Problem> {
    let name = params::path(&app, name)?;
    let SetParams { after, key_encoding, offset } = params::query(&app, &uri)?;
    let after = after.map(|after| key_of(&app, after, key_encoding)).transpose()?;
    let found = data(&app)?.elements(&name, after.as_deref(), offset.saturating_add(PAGE_MAX + 1));
    let found = found.get(offset..).unwrap_or_default();
    let mut elements = Vec::new();
    let mut bytes = 0;
    for element in found.iter().take(PAGE_MAX) {
        bytes += element.len();
        if bytes > PAGE_BYTES_MAX {
            break;
        }
        elements.push(value(element));
    }
    let more = found.len() > elements.len();
    if_room(&app, ok(&app, ElementsBody { elements, more }))
}

/// `POST /v1/merged/set/{name}`
pub(crate) async fn write_set(
    State(app): State<App>,
    name: Name,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let name = params::path(&app, name)?.into();
    let SetBody { insert, remove, encoding, consistency } = body::json(&app, &body)?;
    let change = match (insert, remove) {
        (Some(insert), None) => Write::Insert { name, element: bytes_of(&app, insert, encoding)? },
        (None, Some(remove)) => Write::Remove { name, element: bytes_of(&app, remove, encoding)? },
        _ => return Err(Problem::bad_request(&app, "send either `insert` or `remove`")),
    };
    write(&app, &headers, change, consistency).await
}
