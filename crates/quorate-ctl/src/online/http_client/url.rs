//! The parts of a URL: the addresses of `--api`, and users' text in a path or a query.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ureq::http::uri::Authority;

pub(super) const LOCAL: &str = "127.0.0.1:8080";

/// Splits a list of addresses. Service files pass an unset variable as an empty one.
pub(super) fn addresses(text: &str) -> impl Iterator<Item = &str> {
    let text = if text.is_empty() { LOCAL } else { text };
    text.split(',').map(str::trim).filter(|address| !address.is_empty())
}

/// The addresses to try for `address`. One without a port is tried at its scheme's default port, and then at the port of [`LOCAL`].
pub(super) fn with_ports(address: &str) -> impl Iterator<Item = String> {
    let has_no_port = address.parse::<Authority>().is_ok_and(|address| address.port().is_none());
    let usual = has_no_port.then(|| format!("{address}:8080"));
    std::iter::once(address.to_owned()).chain(usual)
}

/// Percent-encodes `text` as one path segment.
pub(crate) fn encode(text: &str) -> String {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_without_a_port_is_also_asked_at_the_usual_one() {
        let ports = |address| with_ports(address).collect::<Vec<_>>().join(" ");
        for (address, expected) in [
            ("localhost", "localhost localhost:8080"),
            ("[::1]", "[::1] [::1]:8080"),
            ("10.0.0.1:80", "10.0.0.1:80"),
            ("http://10.0.0.1", "http://10.0.0.1"),
        ] {
            assert_eq!(ports(address), expected);
        }
    }
}
