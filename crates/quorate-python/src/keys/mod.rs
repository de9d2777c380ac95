//! The calls on keys that take more than one request.

pub(crate) mod attempts;
pub(crate) mod mirror;
pub(crate) mod registration;
pub(crate) mod transaction;
pub(crate) mod update;
pub(crate) mod watch;
