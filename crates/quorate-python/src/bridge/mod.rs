//! How Python calls Rust: a call, its results, and the two ways to wait for it.

pub(crate) mod blocking;
pub(crate) mod call;
pub(crate) mod queue;
pub(crate) mod shared_task;
pub(crate) mod value;
