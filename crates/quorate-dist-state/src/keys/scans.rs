//! [`RawScan`]: the pages of a prefix in either direction, with a [`Cursor`] between them. Also counts.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use quorate_kv::{ErrorKind, Found, KeyScan, Listed, Query, ReadLevel};
use serde::{Deserialize, Serialize};

use super::positions::ParseTokenError;
use super::reads::wrong_answer;
use crate::error::Error;
use crate::state::State;

/// The most rows in a page.
pub const PAGE_MAX: u32 = 1_000;

/// The place after the last row of a page: see [`Scan::after`](crate::Scan::after).
///
/// Its text form, which serde uses too, needs no escaping in a URL. It encodes the row's key without the prefix, so it is
/// no secret, never expires, and can't lead outside of a collection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Cursor(Bytes);

/// Begins each cursor, so that the one of an empty key is not empty text.
const CURSOR_TAG: char = 'k';

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{CURSOR_TAG}{}", URL_SAFE_NO_PAD.encode(&self.0))
    }
}

impl FromStr for Cursor {
    type Err = ParseTokenError;

    fn from_str(text: &str) -> Result<Self, ParseTokenError> {
        let key = text.strip_prefix(CURSOR_TAG).and_then(|key| URL_SAFE_NO_PAD.decode(key).ok());
        key.map(|key| Self(key.into())).ok_or(ParseTokenError::Cursor)
    }
}

impl From<Cursor> for String {
    fn from(cursor: Cursor) -> Self {
        cursor.to_string()
    }
}

impl TryFrom<String> for Cursor {
    type Error = ParseTokenError;

    fn try_from(text: String) -> Result<Self, ParseTokenError> {
        text.parse()
    }
}

/// A [`Scan`](crate::Scan) for whole keys and raw values.
#[derive(Debug, Clone)]
pub struct RawScan {
    /// The prefix of the collection.
    pub prefix: Bytes,
    /// Where the page begins.
    pub after: Option<Cursor>,
    /// Whether the highest key comes first.
    pub reverse: bool,
}

impl RawScan {
    /// Up to `limit` keys, and a cursor if more follow.
    pub async fn page(
        &self,
        state: &State,
        limit: u32,
    ) -> Result<(Vec<Listed>, Option<Cursor>), Error> {
        if !(1..=PAGE_MAX).contains(&limit) {
            let why = format!(
                "a page has between 1 and {PAGE_MAX} rows, not {limit}: use `stream` to read more"
            );
            return Err(Error::new(ErrorKind::Rejected, why));
        }
        let prefix = &self.prefix;
        let after = self.after.as_ref().map(|Cursor(key)| [&prefix[..], key].concat().into());
        let scan = KeyScan { after, limit, reverse: self.reverse, ..KeyScan::of(prefix.clone()) };
        let (items, last) = state.scan(scan).await?;
        Ok((items, last.map(|key| Cursor(key.slice(prefix.len()..)))))
    }
}

impl State {
    /// One page, and its last key if more follow.
    pub(crate) async fn scan(&self, scan: KeyScan) -> Result<(Vec<Listed>, Option<Bytes>), Error> {
        let found = self.read(Query::Scan(scan), ReadLevel::Linearizable).await?;
        let Found::Listed { items, more } = found else { return Err(wrong_answer()) };
        let last = items.last().filter(|_| more).map(|listed| listed.key.clone());
        Ok((items, last))
    }
}

/// The number of keys that begin with `prefix`.
pub async fn count_keys(state: &State, prefix: Bytes) -> Result<u64, Error> {
    match state.read(Query::Count { prefix }, ReadLevel::Linearizable).await? {
        Found::Count { keys, .. } => Ok(keys),
        _ => Err(wrong_answer()),
    }
}
