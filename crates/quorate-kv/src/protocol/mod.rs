//! The messages of the shared state, and their limits. Most of them are encoded on the wire or in the log.
//!
//! A `request` is what a caller sends to a node, and an `answer` is what it gets back. A write request carries a
//! `command`, which goes into the log; the store applies it and produces a `reply`. Remote clients wrap their requests
//! in `client_messages`.

pub(crate) mod answer;
pub(crate) mod client_messages;
pub(crate) mod command;
pub(crate) mod error_kind;
pub(crate) mod failure;
pub(crate) mod item;
pub(crate) mod key_change;
pub(crate) mod key_scan;
pub(crate) mod limits;
pub(crate) mod lock_error;
pub(crate) mod lock_op;
pub(crate) mod reply;
pub(crate) mod request;
pub(crate) mod state_machine;
pub(crate) mod ttl_query;
pub(crate) mod write_result;
