//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

mod backoff;
mod error_chain;
mod printable;
pub mod reserved_names;
mod supervisor;

pub use self::backoff::Backoff;
pub use self::error_chain::with_causes;
pub use self::printable::{is_unprintable, printable};
pub use self::supervisor::{Supervisor, TaskPanic, catch_panic};
pub use crate::coordination::guard_status::GuardStatus;
pub use crate::coordination::job_problem::{FailingJob, JobProblem, NOT_OFFERED, STUCK};
pub use crate::fault_injection::limit::limit;
#[cfg(feature = "rare")]
pub use crate::fault_injection::limit::shrink_limits;
pub use crate::id::serialize_cluster_as_text;
pub use crate::panic_message::panic_message;
pub use crate::release::version_text;
pub use crate::storage::format_version::{
    DATA_FORMATS, LARGE_STATE_FORMAT, NEWEST_FORMAT, formats_after,
};
pub use crate::storage::large_state::{
    FORMAT_4_STATE_BYTES_MAX, SnapshotPiece, StateEnd, detached_state, is_detached,
    large_state_bytes, state_bytes_of,
};
pub use crate::storage::snapshot_source::{LazyState, SnapshotSource};
#[cfg(feature = "boot-clock")]
pub use crate::system::host_name::{host_name, process_name};
#[cfg(feature = "boot-clock")]
pub use crate::system::paused_clock::{follow_paused_clock, is_clock_paused};

/// Whether this thread is running a simulated process.
#[inline]
#[must_use]
#[cfg_attr(not(feature = "simulated"), expect(clippy::missing_const_for_fn))]
pub fn is_simulated() -> bool {
    #[cfg(feature = "simulated")]
    return crate::system::simulated::of_machine(|_| ()).is_some();
    #[cfg(not(feature = "simulated"))]
    false
}
