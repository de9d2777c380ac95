//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::fitness::{Assessment, Fitness, ProgramHistory};
#[cfg(feature = "tokio")]
pub use crate::running::record_key;
#[cfg(feature = "tokio")]
pub use crate::running::switchover::{
    prolong_handover, record_failed_stop, replace_home, stop_for_restart,
};
#[cfg(feature = "tokio")]
pub use crate::running::{Host, handover_of, role_holder, start_on};
