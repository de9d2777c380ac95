//! Collections and reads of the shared state.

pub(crate) mod collections;
pub(crate) mod collections_under_faults;
pub(crate) mod direct_reads;
pub(crate) mod reads_in_the_loop;
mod session_pool;
