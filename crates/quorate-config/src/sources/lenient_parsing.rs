//! Reads settings as people, Windows and spreadsheets write them.

use std::net::Ipv6Addr;
use std::time::Duration;

use humantime_serde::re::humantime;
use quorate_core::bare;

use super::file::{FILE_BYTES_MAX, TOO_LARGE};

/// The text of a file, also in UTF-16 or with a byte-order mark.
///
/// # Errors
///
/// The file is in another encoding, or larger than 1 MiB.
pub fn text_of_file(bytes: &[u8]) -> Result<String, &'static str> {
    const WRONG: &str = "it is not UTF-8: save it with this encoding";
    if bytes.len() > FILE_BYTES_MAX {
        return Err(TOO_LARGE);
    }
    let utf16 = |decode: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes[2..].as_chunks::<2>();
        if !rest.is_empty() {
            return Err(WRONG);
        }
        let units: Vec<u16> = pairs.iter().map(|pair| decode(*pair)).collect();
        String::from_utf16(&units).map_err(|_| WRONG)
    };
    let text = match bytes {
        [0xFF, 0xFE, ..] => utf16(u16::from_le_bytes),
        [0xFE, 0xFF, ..] => utf16(u16::from_be_bytes),
        _ => {
            let bytes = bytes.strip_prefix(&[0xEF, 0xBB, 0xBF]).unwrap_or(bytes);
            std::str::from_utf8(bytes).map(str::to_owned).map_err(|_| WRONG)
        }
    }?;
    // Text that is copied from a web page has no-break spaces, and old editors end a line with `\r`.
    Ok(text.replace('\u{a0}', " ").replace("\r\n", "\n").replace('\r', "\n"))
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

/// A number of bytes: `2GiB`, `1.5 GB`, or `512Mi` as in Kubernetes. Units without an `i` are powers of ten.
pub(crate) fn size(text: &str) -> Option<i64> {
    let text = text.to_ascii_lowercase();
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit: u32 = match text[number.len()..].trim_end_matches('b') {
        "" => return whole(number.trim()),
        "k" => 1_000,
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "ki" => 1 << 10,
        "mi" => 1 << 20,
        "gi" => 1 << 30,
        _ => return None,
    };
    let bytes = number.trim().parse::<f64>().ok()? * f64::from(unit);
    Some(bytes.round() as i64)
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
        ("expected a duration", "expected a duration such as `500ms`, `5s` or `1m`"),
    ]
    .into_iter()
    .fold(text, |text, (from, to)| text.replace(from, to))
}

/// A duration with its unit: `5` and `5 s` become `5s`, and `0.5` becomes `500ms`. Numbers without a unit
/// are seconds.
pub(crate) fn duration(text: &str) -> String {
    let text = text.trim().to_ascii_lowercase();
    match text.parse::<f64>() {
        Ok(seconds) if seconds.fract() == 0.0 && seconds >= 0.0 => format!("{seconds}s"),
        Ok(seconds) if seconds > 0.0 => format!("{}ms", (seconds * 1_000.0).round()),
        _ => text.replace(' ', ""),
    }
}

/// Parses a duration in any spelling that an option accepts.
///
/// # Errors
///
/// What is wrong with the text.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(&duration(text)).map_err(|error| error.to_string())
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
    }

    #[test]
    fn values_are_read_in_their_usual_forms() {
        for (text, found) in
            [("[\"n1:9\"", "n1:9"), ("n2]", "n2"), ("[\"n1\"]", "n1"), ("[::1]:9", "[::1]:9")]
        {
            assert_eq!(element(text), found);
        }
        assert!(is_endpoint("[::1]:9") && is_endpoint("_quorate._tcp.example"));
        for (text, found) in [
            ("5", "5s"),
            ("5 s", "5s"),
            ("0.5", "500ms"),
            ("2 Min", "2min"),
            ("1m 30s", "1m30s"),
            ("-1", "-1"),
        ] {
            assert_eq!(duration(text), found);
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
