//! Names and addresses. They consist only of characters that are plain text in a path, a script, a URL and every generated file.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use quorate_core::NodeId;
use serde::{Deserialize, Serialize};

/// The name of a cluster or of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Name(String);

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.contains('=') {
            return Err("the cluster's name comes first, as in `setup shop n1=10.0.0.1`".to_owned());
        }
        if NodeId::new(text).is_err() || !text.starts_with(|it: char| it.is_ascii_alphanumeric()) {
            let rule = "a name has 1 to 64 characters of `A-Z a-z 0-9 . _ -`, and begins with a letter or a digit";
            return Err(rule.to_owned());
        }
        Ok(Self(text.to_owned()))
    }
}

impl TryFrom<String> for Name {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The name of a systemd unit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Unit(String);

impl FromStr for Unit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_plain = text.starts_with(|it: char| it.is_ascii_alphanumeric())
            && text.chars().all(|it| it.is_ascii_alphanumeric() || "._-@".contains(it));
        if !is_plain || text.trim_end_matches(".service") == "quorated" {
            return Err(
                "name the systemd unit of your own service, such as shop.service".to_owned()
            );
        }
        Ok(Self(text.to_owned()))
    }
}

impl TryFrom<String> for Unit {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The IP address or host name of a machine. Nothing looks a name up, so the command needs no network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Host(String);

impl Host {
    pub(super) fn ip(&self) -> Option<IpAddr> {
        self.0.parse().ok()
    }

    pub(super) fn is_ipv6(&self) -> bool {
        self.ip().is_some_and(|ip| ip.is_ipv6())
    }

    /// A machine's own name often resolves to loopback there, so such a node listens on all IPv4 and IPv6 addresses.
    pub(super) fn to_bind(&self) -> IpAddr {
        self.ip().unwrap_or(IpAddr::V6(Ipv6Addr::UNSPECIFIED))
    }

    /// With the brackets that an IPv6 address needs before a colon.
    pub(super) fn in_url(&self) -> String {
        if self.is_ipv6() { format!("[{self}]") } else { self.0.clone() }
    }
}

impl FromStr for Host {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bare = text.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(text);
        let problem = match bare.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
            Ok(ip) if ip.is_unspecified() || ip.is_multicast() || ip == Ipv4Addr::BROADCAST => {
                "give the address at which the other machines reach this one"
            }
            Ok(IpAddr::V6(ip)) if ip.is_unicast_link_local() => {
                "give an address that isn't link-local"
            }
            Ok(ip) => return Ok(Self(ip.to_string())),
            Err(_) if text.eq_ignore_ascii_case("localhost") => {
                "each machine needs an address of its own; on one machine, use 127.0.0.1, 127.0.0.2 and so on"
            }
            Err(_) if is_host_name(text) => return Ok(Self(text.to_ascii_lowercase())),
            Err(_) => "give an IP address or a host name, without a port",
        };
        Err(problem.to_owned())
    }
}

/// RFC 1123, section 2.1. A name that ends with a number is a mistyped address.
fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.chars().all(|it| it.is_ascii_alphanumeric() || it == '-')
    };
    let last = text.rsplit('.').next().unwrap_or_default();
    text.len() <= 253
        && text.split('.').all(is_label)
        && !last.chars().all(|it| it.is_ascii_digit())
}

impl TryFrom<String> for Host {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
