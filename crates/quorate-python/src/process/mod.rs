//! What exists once in each process: the runtime, the log, and the deadline of its exit.

pub(crate) mod fork_safety;
pub(crate) mod log;
pub(crate) mod watchdog;
