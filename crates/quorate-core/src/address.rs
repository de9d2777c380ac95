//! Checks the network address of a node: `host:port`.

/// The longest address, in bytes: a DNS name, a colon and a port.
pub const ADDRESS_MAX: usize = 260;

/// Whether `text` has the form `host:port` and is not too long. IPv6 addresses are in brackets, as
/// in `[::1]:7946`.
#[must_use]
pub fn is_address(text: &str) -> bool {
    if text.len() > ADDRESS_MAX {
        return false;
    }
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    is_host(host) && port.parse::<u16>().is_ok_and(|port| port != 0)
}

fn is_host(host: &str) -> bool {
    match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(ipv6) => !ipv6.is_empty(),
        None => !host.is_empty() && !host.contains(':'),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_and_a_port() {
        for good in ["a:1", "node-1.example.org:7946", "10.0.0.1:65535", "[::1]:7946"] {
            assert!(is_address(good), "{good}");
        }
        for bad in ["", "a", ":1", "a:", "a:0", "a:65536", "a:b:7946", "::1:7946", "[]:1", "[::1]"]
        {
            assert!(!is_address(bad), "{bad}");
        }
    }
}
