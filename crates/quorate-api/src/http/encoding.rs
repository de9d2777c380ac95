//! Binary keys and values as text: UTF-8 where possible, and base64 otherwise.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::problem::Problem;
use crate::app::App;

/// How a request or response represents bytes as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Encoding {
    #[default]
    Utf8,
    Base64,
}

/// Decodes a value.
pub(crate) fn bytes_of(app: &App, text: String, encoding: Encoding) -> Result<Bytes, Problem> {
    match encoding {
        Encoding::Utf8 => Ok(Bytes::from(text)),
        Encoding::Base64 => STANDARD.decode(text).map(Bytes::from).map_err(|error| {
            Problem::bad_request(app, format!("the value is not base64: {error}"))
        }),
    }
}

/// `bytes` as text: unchanged if they are UTF-8, and as base64 otherwise.
pub(crate) fn text_of(bytes: &[u8]) -> (Cow<'_, str>, Encoding) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (text.into(), Encoding::Utf8),
        Err(_) => (STANDARD.encode(bytes).into(), Encoding::Base64),
    }
}

/// The most bytes that the JSON object for a key and its value can take.
pub(crate) fn item_size(key: &[u8], value: &[u8]) -> usize {
    // The names of the fields, the revisions, and the TTL or the session.
    const FIXED: usize = 219;
    FIXED + text_size(key).max(base64_size(key)) + text_size(value)
}

/// The most bytes that [`text_of`] these bytes can take in a JSON string.
fn text_size(bytes: &[u8]) -> usize {
    if std::str::from_utf8(bytes).is_err() {
        return base64_size(bytes);
    }
    // A control character becomes `\u0000`, and a quote or a backslash gets a backslash.
    let escape = |&byte: &u8| 5 * u8::from(byte < b' ') + u8::from(byte == b'"' || byte == b'\\');
    // The sum for a chunk fits into a byte, so that the compiler can use SIMD.
    let escapes = bytes.chunks(32).map(|chunk| usize::from(chunk.iter().map(escape).sum::<u8>()));
    bytes.len() + escapes.sum::<usize>()
}

const fn base64_size(bytes: &[u8]) -> usize {
    bytes.len().div_ceil(3) * 4
}

/// The encoding of keys in paths and responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum KeyEncoding {
    #[default]
    Utf8,
    Base64url,
}

/// Decodes a key from the path, which has already been percent-decoded.
pub(crate) fn key_of(app: &App, text: String, encoding: KeyEncoding) -> Result<Bytes, Problem> {
    match encoding {
        KeyEncoding::Utf8 => Ok(Bytes::from(text)),
        KeyEncoding::Base64url => {
            URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).map(Bytes::from).map_err(|error| {
                Problem::bad_request(app, format!("the key is not base64url: {error}"))
            })
        }
    }
}

/// Decodes the key of a read or write, and rejects it if it is empty or too long.
pub(crate) fn one_key(app: &App, text: String, encoding: KeyEncoding) -> Result<Bytes, Problem> {
    let key = key_of(app, text, encoding)?;
    if key.is_empty() {
        // No path can name an empty key.
        return Err(Problem::bad_request(app, "a key has at least one byte"));
    }
    let limit = quorate_kv::Limits::default().key_bytes_max;
    if key.len() as u64 > limit {
        return Err(Problem::too_large(app, format!("a key has at most {limit} bytes")));
    }
    Ok(key)
}

/// A key as text in the requested encoding, or as base64url if it is not UTF-8.
pub(crate) fn key_text(key: &[u8], encoding: KeyEncoding) -> (Cow<'_, str>, KeyEncoding) {
    match (std::str::from_utf8(key), encoding) {
        (Ok(text), KeyEncoding::Utf8) => (text.into(), encoding),
        _ => (URL_SAFE_NO_PAD.encode(key).into(), KeyEncoding::Base64url),
    }
}

#[cfg(test)]
mod tests {
    use super::{text_of, text_size};

    #[test]
    fn the_estimate_covers_escapes_and_base64() {
        for bytes in [&b"plain"[..], &[0x1f; 100], b"\"\\", "ä€".as_bytes(), b"\xff", b"\xff\0\0\0"]
        {
            let quoted = serde_json::to_string(&text_of(bytes).0).unwrap();
            assert_eq!(text_size(bytes), quoted.len() - 2, "{quoted}");
        }
    }
}
