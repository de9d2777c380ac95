//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use quorate_kv::internal::*;

#[cfg(feature = "tokio")]
pub use crate::running::{
    collection::mirror::mirror_bytes,
    collection::service_registration::Registration,
    collection::transact::bytes_tx::BytesTx,
    collection::unknown_fields::{Undecided, Versions, keep_unknown_fields},
    collection::update_steps::update_bytes,
    compare_and_swap::swap_with_ttl,
    error::error_at,
    jobs::jobs_as_known_here,
    lifecycle::LifecycleHooks,
    locks::failover_fencing::with_locks_in,
    locks::fenced_calls::fence_off_predecessors,
    locks::fencing::{in_current_scope, in_scope_of, under_lock},
    pools::new_pools,
    pools_of,
    registered_keys::{Registered, as_relay},
    sessions::retries::open_command_session,
    shutdown_steps::{InUse, ShutdownSteps},
    watch_buffer::{Reading, WatchBuffer, change_size},
};
