//! The format of exports: one JSON object for each key, on a line of its own.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::internal::is_unprintable;
use quorate_core::{millis, since_1970};
use quorate_kv::{KEY_TTL_MS_MAX, Limits, is_reserved};
use serde::{Deserialize, Serialize};

/// A key with its value and its deadline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
    /// In milliseconds since 1970.
    pub(super) expires_ms: Option<u64>,
}

/// A misspelt `expires_at` must not make a key permanent, so unknown fields are refused.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object such as {\"key\":\"a\",\"value\":\"1\"}")]
struct Line<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<String>,
}

impl Row {
    /// The line, without its end.
    pub(super) fn to_line(&self) -> String {
        let (key, key_base64) = text_or_base64(&self.key);
        let (value, value_base64) = text_or_base64(&self.value);
        let time = |ms| humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms));
        let expires_at = self.expires_ms.map(|ms| time(ms).to_string());
        let line = Line { key, key_base64, value, value_base64, expires_at };
        escape_unprintable(serde_json::to_string(&line).expect("it has only text"))
    }

    /// Fails unless a cluster can store the row.
    pub(super) fn parse(line: &[u8]) -> Result<Self, String> {
        if line == INCOMPLETE.as_bytes() {
            return Err("the export has failed here, and is incomplete".to_owned());
        }
        let Line { key, key_base64, value, value_base64, expires_at } =
            serde_json::from_slice(line).map_err(|error| syntax_error(&error))?;
        let row = Self {
            key: bytes_of("key", key, key_base64)?,
            value: bytes_of("value", value, value_base64)?,
            expires_ms: expires_at.as_deref().map(parse_deadline).transpose()?,
        };
        row.check().map(|()| row)
    }

    fn check(&self) -> Result<(), String> {
        let Limits { key_bytes_max, value_bytes_max, .. } = Limits::default();
        if !(1..=key_bytes_max).contains(&(self.key.len() as u64)) {
            Err(format!("a key has between 1 and {key_bytes_max} bytes"))
        } else if is_reserved(&self.key) {
            Err("the key is reserved for quorate".to_owned())
        } else if self.value.len() as u64 > value_bytes_max {
            Err(format!("a value has at most {value_bytes_max} bytes"))
        } else {
            Ok(())
        }
    }

    /// The time that the key has left, which is zero if it has expired.
    pub(super) fn ttl_ms(&self) -> Option<u64> {
        self.expires_ms.map(|deadline| deadline.saturating_sub(now_ms()).min(KEY_TTL_MS_MAX))
    }
}

/// The last line of an export that has failed. Without it, an import would take the lines before it for the whole.
pub(super) const INCOMPLETE: &str = r#"{"error":"the export has failed, and is incomplete"}"#;

/// JSON allows some characters with which a value could control a terminal.
fn escape_unprintable(json: String) -> String {
    if json.is_ascii() && !json.contains('\u{7f}') {
        return json;
    }
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        if is_unprintable(c) {
            write!(escaped, "\\u{:04x}", u32::from(c)).expect("a string has room");
        } else {
            escaped.push(c);
        }
    }
    escaped
}

pub(super) fn now_ms() -> u64 {
    millis(since_1970())
}

fn text_or_base64(bytes: &[u8]) -> (Option<Cow<'_, str>>, Option<String>) {
    match str::from_utf8(bytes) {
        Ok(text) => (Some(text.into()), None),
        Err(_) => (None, Some(STANDARD.encode(bytes))),
    }
}

fn bytes_of(
    name: &str,
    text: Option<Cow<'_, str>>,
    base64: Option<String>,
) -> Result<Vec<u8>, String> {
    match (text, base64) {
        (Some(text), None) => Ok(text.into_owned().into_bytes()),
        (None, Some(base64)) => STANDARD
            .decode(base64)
            .map_err(|error| format!("`{name}_base64` is not base64: {error}")),
        _ => Err(format!("it needs either `{name}` or `{name}_base64`")),
    }
}

fn parse_deadline(text: &str) -> Result<u64, String> {
    let wrong = |_| "`expires_at` must be a time in UTC, such as 2027-01-31T09:00:00Z".to_owned();
    let time = humantime::parse_rfc3339(text).map_err(wrong)?;
    let deadline = millis(time.duration_since(UNIX_EPOCH).unwrap_or_default());
    // The clock of the exporting machine may be ahead.
    if deadline > now_ms() + KEY_TTL_MS_MAX + DAY_MS {
        return Err(
            "`expires_at` is more than ten years ahead: omit it for a permanent key".to_owned()
        );
    }
    Ok(deadline)
}

const DAY_MS: u64 = 86_400_000;

fn syntax_error(error: &serde_json::Error) -> String {
    if error.is_eof() {
        return "it is incomplete. Each key takes one line, so use `jq -c`".to_owned();
    }
    if error.is_syntax() && error.column() == 1 {
        return "it is not JSON. Unpack a compressed export first, and read a backup with `kv export --from`".to_owned();
    }
    // The parser has seen only this line, so its line number is always 1.
    let text = error.to_string();
    let column = error.column();
    let cause = text.strip_suffix(&format!(" at line 1 column {column}")).unwrap_or(&text);
    format!("{cause}, in column {column}")
}
