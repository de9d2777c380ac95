//! How Python calls Rust: a call, what it sends back, and the two ways to wait for it.

pub(crate) mod blocking;
pub(crate) mod call;
pub(crate) mod fork_safety;
pub(crate) mod loan;
pub(crate) mod log;
pub(crate) mod queue;
pub(crate) mod shared_task;
pub(crate) mod value;
