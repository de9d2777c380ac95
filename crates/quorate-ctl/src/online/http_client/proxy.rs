//! Decides which requests bypass the HTTP proxy: those to this machine, and those that `NO_PROXY` lists.

use std::net::IpAddr;

use hyper_util::client::proxy::matcher::Matcher;
use ureq::http::Uri;

/// Whether the node at `url` is reached without the proxy. `NO_PROXY` lists host names, addresses, networks such as
/// `10.0.0.0/8`, and any of them with a port.
pub(super) fn is_direct(url: &str) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return false };
    let list = ["NO_PROXY", "no_proxy"].iter().find_map(|name| std::env::var(name).ok());
    // A proxy cannot reach the loopback addresses of this machine, and must not see the token.
    is_loopback(url) || is_listed(&uri, &list.unwrap_or_default())
}

fn is_listed(uri: &Uri, list: &str) -> bool {
    let default_port = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    let port = format!(":{}", uri.port_u16().unwrap_or(default_port));
    let host = |entry| {
        // The last part of an IPv6 address without brackets is not a port.
        let host = str::strip_suffix(entry, &port)
            .filter(|host| !host.contains(':') || host.ends_with(']'));
        let host = host.unwrap_or(entry);
        host.strip_prefix("*.").unwrap_or(host).trim_matches(['[', ']'])
    };
    let hosts = list.split([',', ' ']).map(host).collect::<Vec<_>>().join(",");
    // The matcher intercepts every request that `no` doesn't exclude.
    Matcher::builder().all("http://proxy").no(hosts).build_lossy().intercept(uri).is_none()
}

/// Whether a URL leads to this machine.
pub(super) fn is_loopback(url: &str) -> bool {
    let url = url.parse::<Uri>().ok();
    let host = url.as_ref().and_then(Uri::host).unwrap_or_default().to_ascii_lowercase();
    match host.trim_matches(['[', ']']).parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => host == "localhost" || host.ends_with(".localhost"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_is_asked_without_a_proxy() {
        for (url, expected) in [
            ("http://127.0.0.1:8080", true),
            ("http://127.8.9.1:8080/cluster", true),
            ("https://localhost:8080", true),
            ("http://LocalHost", true),
            ("http://n1.localhost:80", true),
            ("http://[::1]:8080", true),
            ("http://[::ffff:127.0.0.1]:8080", true),
            ("http://0.0.0.0:8080", true),
            ("http://10.0.0.1:8080", false),
            ("http://127.0.0.1.example:8080", false),
            ("http://localhost.example", false),
            ("http://[2001:db8::1]:8080", false),
        ] {
            assert_eq!(is_loopback(url), expected, "{url}");
        }
    }

    #[test]
    fn no_proxy_may_have_each_usual_form() {
        for (list, expected) in [
            ("10.0.0.0/8", true),
            ("localhost, 10.9.9.1", true),
            ("localhost 10.9.9.1", true),
            ("10.9.9.1:8201", true),
            ("10.9.9.1:80", false),
            ("10.9.9.11", false),
            ("192.168.0.0/16, example.org", false),
            ("*", true),
            ("", false),
        ] {
            assert_eq!(
                is_listed(&Uri::from_static("http://10.9.9.1:8201"), list),
                expected,
                "{list}"
            );
        }
        let v6 = Uri::from_static("http://[2001:db8::1]:8201");
        assert!(is_listed(&v6, "[2001:db8::1]:8201") && is_listed(&v6, "2001:db8::/32"));
        assert!(is_listed(&Uri::from_static("https://n1.example.org"), ".example.org:443"));
        assert!(is_listed(&Uri::from_static("https://n1.example.org"), "*.example.org"));
    }
}
