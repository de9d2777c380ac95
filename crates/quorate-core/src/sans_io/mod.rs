//! What all sans-I/O protocols have in common: the `Machine` trait, a test of its contract, and the barrier that holds
//! outputs back until the records they depend on are durable.

pub(crate) mod contract_check;
pub(crate) mod lane;
pub(crate) mod machine;
pub(crate) mod persist_barrier;
pub(crate) mod running_clock;
