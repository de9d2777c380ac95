//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use quorate_storage::internal::set_flag;

pub use crate::blocking::simulated_disk;
pub use crate::driver::{Admission, MemberEvent, MemberEvents, Newcomer, Origin};
pub use crate::driver::{EndGuard, Listeners, MainLoop, Requests, StopHandle, next_identity};
pub use crate::histogram::DurationHistogram;
pub use crate::storage_thread::{run_on_journal, sync_durations};
pub use crate::transport::peers::joinable::{joinable_of, set_joinable};
pub use crate::transport::peers::query::{query_node, report_with};
pub use crate::transport::peers::too_old::{OLDER_RELEASE, refuse_as_too_old};
pub use crate::transport::socket::ipv4_instead;
pub use crate::transport::{Joinable, QueryError, QueryResponse, callers_of, supervisor_of};
pub use crate::view_slots::ViewSlots;
