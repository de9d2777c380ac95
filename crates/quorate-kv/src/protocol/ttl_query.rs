//! How the TTL of a key is read. It is a read of a virtual key, because 0.1.3 sends and expects that.

use std::time::Duration;

use quorate_core::internal::reserved_names::TTL_PREFIX;
use quorate_core::millis;

use super::item::Item;
use super::request::Query;

/// The query for the remaining TTL of `key`.
#[must_use]
pub fn ttl_query(key: &[u8]) -> Query {
    Query::Get { key: [TTL_PREFIX.as_bytes(), key].concat().into() }
}

/// The real key, if `key` is the virtual key of its TTL.
#[must_use]
pub fn ttl_subject(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(TTL_PREFIX.as_bytes())
}

/// The virtual item for a real `item` that expires after `left`. A key that is still visible has at least 1 ms left, so
/// the result is always a valid TTL.
#[must_use]
pub fn ttl_item(item: &Item, left: Duration) -> Item {
    Item { value: millis(left).max(1).to_string().into(), ..*item }
}

/// The TTL in a [`ttl_item`].
#[must_use]
pub fn ttl_in(item: &Item) -> Option<Duration> {
    str::from_utf8(&item.value).ok()?.parse().ok().map(Duration::from_millis)
}
