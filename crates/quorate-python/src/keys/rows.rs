//! The pages and the resumable changes of a collection. Python decodes the values.

use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use quorate::parts::Listed;
use quorate::state::{ParseTokenError, Position};
use quorate_dist_state::internal::{Positioned, RawScan, positioned_changes};

use crate::bridge::value::{CallResult, Value};
use crate::connection::Connection;
use crate::keys::watch::{Watch, fields_of};

/// The prefix of a part of a collection.
#[pyfunction]
pub(crate) fn sub_prefix(prefix: &str, name: &str) -> String {
    quorate_dist_state::internal::sub_prefix(prefix, name)
}

/// Parses a cursor or a position.
pub(crate) fn parse<T: FromStr<Err = ParseTokenError>>(text: Option<&str>) -> PyResult<Option<T>> {
    text.map(T::from_str).transpose().map_err(|error| PyValueError::new_err(error.to_string()))
}

/// Returns the rows as key, value and TTL, and the next cursor.
pub(crate) async fn page(state: quorate::State, scan: RawScan, limit: u32) -> CallResult {
    let (items, next) = scan.page(&state, limit).await?;
    let row = |Listed { key, item, ttl, .. }| {
        Value::List(vec![Value::bytes(key), Value::bytes(item.value), Value::ttl(ttl)])
    };
    let next = next.map_or(Value::NONE, |cursor| Value::Text(cursor.to_string()));
    Ok(Value::List(vec![Value::List(items.into_iter().map(row).collect()), next]))
}

/// Returns a watch once it has begun. Its items are a position, and the fields of a change or `None`.
pub(crate) async fn changes(
    connection: Arc<Connection>,
    prefix: Bytes,
    since: Option<Position>,
) -> CallResult {
    let mut changes = positioned_changes(connection.state(), prefix, since);
    let first = changes.next().await.transpose()?;
    let changes = stream::iter(first.map(Ok)).chain(changes).map(|next| with_position(next?));
    Ok(Value::object(Watch::new(connection, changes.boxed())))
}

fn with_position((position, watched): Positioned) -> CallResult {
    let fields = watched.map_or(Ok(Value::NONE), fields_of)?;
    Ok(Value::List(vec![Value::Text(position.to_string()), fields]))
}
