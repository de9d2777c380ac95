//! The dashboard's list of keys, which shows each prefix up to a slash as one row, and the value of one key.

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use quorate::internal::StateCopy;
use quorate::parts::{Found, KeyScan, Listed, Query};
use quorate_core::millis;
use serde::{Deserialize, Serialize};

use super::own_state;
use crate::app::App;
use crate::http::encoding::{Encoding, KeyEncoding, key_of, key_text, text_of};
use crate::http::problem::Problem;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Place {
    prefix: String,
    /// The key whose value is shown.
    key: Option<String>,
    /// The encoding of those two.
    key_encoding: KeyEncoding,
    /// The `next` of the previous page.
    after: Option<String>,
}

#[derive(Debug, Default, Serialize)]
struct KeysBody {
    rows: Vec<Row>,
    next: Option<String>,
    /// `None` if no key was asked for, or it doesn't exist.
    value: Option<ValueBody>,
}

#[derive(Debug, Serialize)]
struct Row {
    /// For people. Bytes that aren't UTF-8 are escaped.
    name: String,
    key: String,
    key_encoding: KeyEncoding,
    /// `None` for a prefix.
    item: Option<ItemBody>,
}

#[derive(Debug, Serialize)]
struct ItemBody {
    bytes: usize,
    ttl_ms: Option<u64>,
    has_session: bool,
    mod_revision: u64,
    version: u64,
}

#[derive(Debug, Serialize)]
struct ValueBody {
    #[serde(flatten)]
    row: Row,
    text: String,
    encoding: Encoding,
    is_cut: bool,
}

pub(super) async fn list(app: &App, place: Place) -> Result<Response, Problem> {
    let Place { prefix, key, key_encoding, after } = place;
    let prefix = key_of(app, prefix, key_encoding)?;
    let key = key.map(|key| key_of(app, key, key_encoding)).transpose()?;
    let after = after.map(|after| key_of(app, after, KeyEncoding::Base64url)).transpose()?;
    let state = own_state(app).await?;
    let body = match key {
        Some(key) => {
            let found = first(&state, &Query::GetMany { keys: vec![key] });
            KeysBody { value: found.as_ref().map(ValueBody::of), ..KeysBody::default() }
        }
        None => page(&state, &prefix, after),
    };
    Ok(Json(body).into_response())
}

/// Takes O(log keys) for each row, because it skips from the first key of a prefix to its last one.
fn page(state: &StateCopy, prefix: &Bytes, mut after: Option<Bytes>) -> KeysBody {
    let one_of = |prefix: &Bytes| KeyScan { limit: 1, ..KeyScan::of(prefix.clone()) };
    let mut body = KeysBody::default();
    while let Some(found) =
        first(state, &Query::Scan(KeyScan { after: after.clone(), ..one_of(prefix) }))
    {
        if body.rows.len() == ROWS_MAX {
            body.next = after.map(|key| key_text(&key, KeyEncoding::Base64url).0.into_owned());
            break;
        }
        if let Some(slash) = found.key[prefix.len()..].iter().position(|byte| *byte == b'/') {
            let inner = found.key.slice(..=prefix.len() + slash);
            let last = first(state, &Query::Scan(KeyScan { reverse: true, ..one_of(&inner) }));
            body.rows.push(Row::of_prefix(&inner));
            after = Some(last.unwrap_or(found).key);
        } else {
            body.rows.push(Row::of_key(&found));
            after = Some(found.key);
        }
    }
    body
}

fn first(state: &StateCopy, query: &Query) -> Option<Listed> {
    let Found::Listed { items, .. } = state.store.query(query, state.now) else { return None };
    items.into_iter().next()
}

impl Row {
    fn of_prefix(bytes: &[u8]) -> Self {
        let (key, key_encoding) = key_text(bytes, KeyEncoding::Utf8);
        let name = match key_encoding {
            KeyEncoding::Utf8 => key.to_string(),
            KeyEncoding::Base64url => bytes.escape_ascii().to_string(),
        };
        Self { name, key: key.into_owned(), key_encoding, item: None }
    }

    fn of_key(Listed { key, item, ttl, has_session }: &Listed) -> Self {
        let item = ItemBody {
            bytes: item.value.len(),
            ttl_ms: ttl.map(millis),
            has_session: *has_session,
            mod_revision: item.mod_revision.0,
            version: item.version,
        };
        Self { item: Some(item), ..Self::of_prefix(key) }
    }
}

impl ValueBody {
    fn of(found: &Listed) -> Self {
        let (text, encoding) = text_of(&found.item.value);
        let shown = &text[..text.floor_char_boundary(TEXT_MAX)];
        let is_cut = shown.len() < text.len();
        Self { row: Row::of_key(found), text: shown.to_owned(), encoding, is_cut }
    }
}

const ROWS_MAX: usize = 50;

/// The page loads a value again with each refresh.
const TEXT_MAX: usize = 64 << 10;
