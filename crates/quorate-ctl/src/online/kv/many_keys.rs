//! [`ManyKeys`]: the requests of the commands that work on many keys. All are safe to repeat, so they ride out an election.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use quorate_core::{BootClock, Clock as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::export_format::{Row, now_ms};
use crate::exit::CommandError;
use crate::online::{Api, pause};

pub(super) struct ManyKeys(Api);

/// A page of keys.
pub(super) struct Page {
    pub(super) items: Vec<Listed>,
    pub(super) more: bool,
}

pub(super) struct Listed {
    pub(super) row: Row,
    pub(super) has_session: bool,
}

/// The number of some keys, and the size of them and their values.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
pub(super) struct Count {
    pub(super) keys: u64,
    pub(super) bytes: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Direction {
    Forward,
    Reverse,
}

impl ManyKeys {
    /// Fails at once unless a leader responds that has these requests.
    pub(super) fn connect(api: &Api) -> Result<Self, CommandError> {
        let api = api.persistent()?;
        api.get("/v1/kv?reverse=true&limit=1")?;
        Ok(Self(api))
    }

    /// A client with connections of its own, for another thread.
    pub(super) fn fork(&self) -> Result<Self, CommandError> {
        self.0.persistent().map(Self)
    }

    pub(super) fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        direction: Direction,
    ) -> Result<Page, CommandError> {
        #[derive(Deserialize)]
        struct Response {
            items: Vec<Item>,
            more: bool,
        }
        let after = after.map_or_default(|key| format!("&after={}", URL_SAFE_NO_PAD.encode(key)));
        let reverse = matches!(direction, Direction::Reverse);
        let path = format!("/v1/kv?{}{after}&reverse={reverse}", query(prefix));
        let Response { items, more } = self.call("GET", &path, &[])?;
        let now_ms = now_ms();
        let items = items.into_iter().map(|item| item.decode(now_ms));
        Ok(Page { items: items.collect::<Result<_, _>>()?, more })
    }

    pub(super) fn count(&self, prefix: &[u8]) -> Result<Count, CommandError> {
        self.call("GET", &format!("/v1/count?{}", query(prefix)), &[])
    }

    /// Compares each of `rows`, which are at most 1,000, with the value that its key has now.
    pub(super) fn compare(&self, rows: &[&Row]) -> Result<Vec<Stored>, CommandError> {
        #[derive(Deserialize)]
        struct Response {
            items: Vec<Option<Item>>,
        }
        let keys: Vec<_> = rows.iter().map(|row| URL_SAFE_NO_PAD.encode(&row.key)).collect();
        let body = serde_json::json!({ "keys": keys }).to_string();
        match self.call("POST", "/v1/get-many?key_encoding=base64url", body.as_bytes()) {
            Ok(Response { items }) => rows.iter().zip(items).map(Stored::of).collect(),
            // The stored values may be too large for one response.
            Err(CommandError::Failed(_)) if rows.len() > 1 => {
                let (first, second) = rows.split_at(rows.len() / 2);
                Ok([self.compare(first)?, self.compare(second)?].concat())
            }
            Err(error) => Err(error),
        }
    }

    /// Sets the keys of `rows` in one transaction. With `only_if_absent`, it returns `false` instead if any of them exists.
    pub(super) fn set(&self, rows: &[&Row], only_if_absent: bool) -> Result<bool, CommandError> {
        #[derive(Deserialize)]
        struct Response {
            succeeded: bool,
        }
        // Each attempt needs the TTLs of its own moment.
        let attempt = || {
            let body =
                serde_json::to_vec(&Txn::of(rows, only_if_absent)).expect("it has only text");
            self.0.call_typed::<Response>("POST", "/v1/txn", &body, WAIT)
        };
        Ok(patiently(attempt)?.succeeded)
    }

    fn call<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
    ) -> Result<T, CommandError> {
        patiently(|| self.0.call_typed(method, path, body, WAIT))
    }
}

fn query(prefix: &[u8]) -> String {
    format!("key_encoding=base64url&prefix={}", URL_SAFE_NO_PAD.encode(prefix))
}

fn patiently<T>(attempt: impl Fn() -> Result<T, CommandError>) -> Result<T, CommandError> {
    let end = BootClock.now() + PATIENCE;
    loop {
        match attempt() {
            Err(CommandError::Later(_) | CommandError::Unknown(_)) if BootClock.now() < end => {
                pause(RETRY);
            }
            result => return result,
        }
    }
}

/// How the stored value of a key compares with that of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stored {
    Absent,
    Same,
    Different,
}

impl Stored {
    fn of((row, item): (&&Row, Option<Item>)) -> Result<Self, CommandError> {
        let Some(item) = item else { return Ok(Self::Absent) };
        Ok(if item.decode(0)?.row.value == row.value { Self::Same } else { Self::Different })
    }
}

#[derive(Deserialize)]
struct Item {
    key: String,
    value: String,
    encoding: Encoding,
    #[serde(default, deserialize_with = "known")]
    ttl_ms: Ttl,
    #[serde(default)]
    has_session: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Utf8,
    Base64,
}

#[derive(Default)]
enum Ttl {
    /// A leader of 0.1.3 doesn't say.
    #[default]
    Unknown,
    Known(Option<u64>),
}

fn known<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Ttl, D::Error> {
    Option::deserialize(field).map(Ttl::Known)
}

impl Item {
    fn decode(self, now_ms: u64) -> Result<Listed, CommandError> {
        let Ttl::Known(ttl_ms) = self.ttl_ms else {
            return Err(CommandError::Failed(
                "the leader runs quorate 0.1: upgrade all nodes first".to_owned(),
            ));
        };
        let damaged = |error| CommandError::Failed(format!("the response is damaged: {error}"));
        let value = match self.encoding {
            Encoding::Utf8 => self.value.into_bytes(),
            Encoding::Base64 => STANDARD.decode(self.value).map_err(damaged)?,
        };
        let key = URL_SAFE_NO_PAD.decode(self.key).map_err(damaged)?;
        let row = Row { key, value, expires_ms: ttl_ms.map(|left| now_ms + left) };
        Ok(Listed { row, has_session: self.has_session })
    }
}

#[derive(Serialize)]
struct Txn {
    key_encoding: &'static str,
    conditions: Vec<Absent>,
    then: Vec<Op>,
}

#[derive(Serialize)]
struct Absent {
    key: String,
    value: (),
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Op {
    Set { key: String, value: String, encoding: Encoding, ttl_ms: Option<u64> },
}

impl Txn {
    fn of(rows: &[&Row], only_if_absent: bool) -> Self {
        let key = |row: &Row| URL_SAFE_NO_PAD.encode(&row.key);
        let absent = |row: &&Row| Absent { key: key(row), value: () };
        let set = |row: &&Row| Op::Set {
            key: key(row),
            // Text too, because JSON needs six bytes for a control character.
            value: STANDARD.encode(&row.value),
            encoding: Encoding::Base64,
            ttl_ms: row.ttl_ms().map(|left| left.max(1)),
        };
        Self {
            key_encoding: "base64url",
            conditions: if only_if_absent { rows.iter().map(absent).collect() } else { Vec::new() },
            then: rows.iter().map(set).collect(),
        }
    }
}

/// How long one attempt may take.
const WAIT: Duration = Duration::from_secs(10);

/// How long an outage may last.
const PATIENCE: Duration = Duration::from_secs(30);

const RETRY: Duration = Duration::from_millis(100);
