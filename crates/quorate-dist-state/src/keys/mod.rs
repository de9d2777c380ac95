//! The calls on raw keys, and the path that every read and write takes to the link.

// rustdoc lists the methods of `State` in the order of these modules.
pub(crate) mod reads;
pub(crate) mod writes;

pub(crate) mod compare_and_swap;
pub(crate) mod listing;
pub(crate) mod many_keys;
mod prefix_delete;
pub(crate) mod transaction;
mod watch;

pub(crate) mod feed;
pub(crate) mod fenced_calls;
pub(crate) mod into_bytes;
pub(crate) mod outage_checks;
pub(crate) mod positions;
pub(crate) mod registered_keys;
pub(crate) mod scans;
pub(crate) mod sessions;
