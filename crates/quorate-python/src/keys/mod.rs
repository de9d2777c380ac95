//! What Python does with keys beyond single reads and writes.

pub(crate) mod attempts;
pub(crate) mod mirror;
pub(crate) mod read_back;
pub(crate) mod registration;
pub(crate) mod rows;
pub(crate) mod transaction;
pub(crate) mod unknown_fields;
pub(crate) mod update;
pub(crate) mod watch;
