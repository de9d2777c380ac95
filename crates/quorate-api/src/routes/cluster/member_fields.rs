//! How the address and the kind of a member appear in requests and responses.

use quorate_core::MemberKind;

/// Splits `host:port`, and removes the brackets of an IPv6 address.
pub(super) fn split_address(address: &str) -> (String, u16) {
    match address.rsplit_once(':') {
        Some((host, port)) => (strip_brackets(host).to_owned(), port.parse().unwrap_or(0)),
        None => (address.to_owned(), 0),
    }
}

/// Removes the brackets of an IPv6 address.
pub(super) fn strip_brackets(host: &str) -> &str {
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

pub(super) const fn kind(kind: MemberKind) -> &'static str {
    match kind {
        MemberKind::Voter | MemberKind::Lagging => "voter",
        MemberKind::Learner => "learner",
        MemberKind::Observer => "observer",
        MemberKind::Witness => "witness",
        MemberKind::Replica => "replica",
    }
}
