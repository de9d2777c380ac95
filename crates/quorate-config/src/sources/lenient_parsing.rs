//! Reads settings as people, Windows and spreadsheets write them.

use std::net::Ipv6Addr;
use std::time::Duration;

use bytesize::ByteSize;
use humantime_serde::re::humantime;
use quorate_core::bare;

use super::file::{FILE_BYTES_MAX, TOO_LARGE};

/// The text of a file, also in UTF-16 or with a byte-order mark.
///
/// # Errors
///
/// The file is in another encoding, or larger than 1 MiB.
pub fn text_of_file(bytes: &[u8]) -> Result<String, &'static str> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(TOO_LARGE);
    }
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if is_malformed {
        return Err("it is not UTF-8: save it with this encoding");
    }
    // A shell would take the `\r` in a command of several lines for a part of a word.
    Ok(text.replace("\r\n", "\n"))
}

pub(crate) fn truth(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "1" | "yes" | "on" => Some(true),
        "false" | "0" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// A whole number. Spreadsheets write 3 as 3.0.
pub(crate) fn whole(text: &str) -> Option<i64> {
    text.strip_suffix(".0").unwrap_or(text).parse().ok()
}

/// Parses a number of bytes: `2GiB`, `1.5 GB`, or `512Mi` as in Kubernetes. Units without an `i` are powers of ten.
#[must_use]
pub fn parse_size(text: &str) -> Option<u64> {
    // A fraction without a unit would be rounded down, perhaps to 0, which turns a limit off.
    if text.trim_end_matches(['B', 'b', ' ']).parse::<f64>().is_ok_and(|bytes| bytes.fract() != 0.0)
    {
        return None;
    }
    // A size that overflows is read as the largest one.
    text.parse::<ByteSize>().ok().map(|size| size.as_u64()).filter(|bytes| *bytes < u64::MAX)
}

/// An error of the TOML reader without the names of Rust's types.
pub(crate) fn plain_error(text: &str) -> String {
    // Keep the error on one line, for logs.
    let text = text.trim().replace('\n', " ");
    [
        ("expected u16", "expected a whole number from 0 to 65535"),
        ("expected u8", "expected a whole number from 0 to 255"),
        ("expected u32", "expected a whole number from 0"),
        ("expected u64", "expected a whole number from 0"),
    ]
    .into_iter()
    .fold(text, |text, (from, to)| text.replace(from, to))
}

/// Parses a duration, such as `500ms` or `1 min 30 s`. A number without a unit means seconds.
///
/// # Errors
///
/// What the text should be instead.
pub fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    const WANTED: &str = "a duration such as `500ms`, `5s` or `1m`";
    // Some tools read this unit as minutes, and others as months.
    if text.split(|letter: char| !letter.is_alphabetic()).any(|unit| unit == "M") {
        return Err("a unit other than `M`, which is ambiguous: `m` for minutes, or `d` for days");
    }
    match text.trim().parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).map_err(|_| WANTED),
        Err(_) => humantime::parse_duration(&text.to_ascii_lowercase()).map_err(|_| WANTED),
    }
}

/// The address of a node with the default port, if it has none.
pub(crate) fn with_port(address: &str) -> String {
    if let Ok(ip) = address.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        return format!("[{ip}]:{PORT}");
    }
    // DNS SRV names, such as `_quorate._tcp.example`, have no port.
    if address.contains(':') || address.starts_with('_') {
        return address.to_owned();
    }
    format!("{address}:{PORT}")
}

/// An element of a list, which may still have the brackets and quotes of the list: `["n1"` becomes `n1`.
pub(crate) fn element(text: &str) -> &str {
    let text = bare(text);
    let count = |bracket| text.matches(bracket).count();
    // An IPv6 address has brackets of its own.
    let is_of_list = count('[') != count(']') || text.contains(['"', '\'']);
    if is_of_list { bare(text.trim_matches(['[', ']'])) } else { text }
}

/// Whether `text` may be `host:port` or a DNS SRV name. A wrong separator in a list joins two nodes into one
/// invalid name.
pub(crate) fn is_endpoint(text: &str) -> bool {
    let host = text.rsplit_once(':').map_or(text, |(host, _)| host);
    let v6 = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_allowed = |c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_');
    v6.map_or_else(|| host.chars().all(is_allowed), |ip| ip.contains(':'))
}

/// The default of `cluster.port`.
const PORT: u16 = 7946;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_in_the_encodings_of_common_editors() {
        let text = "[node]\r\nid = \"ä\"\r\n";
        let utf16 = |encode: fn(u16) -> [u8; 2], mark: [u8; 2]| {
            let units = text.encode_utf16().flat_map(encode);
            mark.into_iter().chain(units).collect::<Vec<u8>>()
        };
        let marked = [b"\xEF\xBB\xBF", text.as_bytes()].concat();
        for bytes in [
            text.as_bytes().to_vec(),
            marked,
            utf16(u16::to_le_bytes, [0xFF, 0xFE]),
            utf16(u16::to_be_bytes, [0xFE, 0xFF]),
        ] {
            assert_eq!(text_of_file(&bytes).as_deref(), Ok("[node]\nid = \"ä\"\n"));
        }
        assert!(text_of_file(b"id = \"\xE4\"").is_err(), "Latin-1 has no mark");
        assert_eq!(text_of_file("'a\u{a0}b'".as_bytes()).as_deref(), Ok("'a\u{a0}b'"));
    }

    #[test]
    fn values_are_read_in_their_usual_forms() {
        for (text, found) in
            [("[\"n1:9\"", "n1:9"), ("n2]", "n2"), ("[\"n1\"]", "n1"), ("[::1]:9", "[::1]:9")]
        {
            assert_eq!(element(text), found);
        }
        assert!(is_endpoint("[::1]:9") && is_endpoint("_quorate._tcp.example"));
        for (text, millis) in
            [("5", 5_000), (" 5 s", 5_000), ("0.3", 300), ("2 Min", 120_000), ("1m 30s", 90_000)]
        {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for wrong in ["", "-1", "inf", "soon", "10M", "1h 30 M"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
        for (text, bytes) in [("7.0", 7), ("64KiB", 64 << 10), ("1MB", 1_000_000)] {
            assert_eq!(parse_size(text), Some(bytes));
        }
        for wrong in ["", "KiB", "-1", "0.5", "1.5 B", "1e9GiB", "99999999999GiB"] {
            assert_eq!(parse_size(wrong), None, "{wrong}");
        }
        for (text, found) in [
            ("10.0.0.1", "10.0.0.1:7946"),
            ("n1.example", "n1.example:7946"),
            ("::1", "[::1]:7946"),
            ("[::1]", "[::1]:7946"),
            ("[::1]:9", "[::1]:9"),
            ("n1:9", "n1:9"),
            ("_quorate._tcp.example", "_quorate._tcp.example"),
        ] {
            assert_eq!(with_port(text), found);
        }
    }
}
