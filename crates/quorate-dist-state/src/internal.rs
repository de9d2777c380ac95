//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::backend::Backend;
pub use crate::collections::mirror::mirror_bytes;
pub use crate::collections::prefixes::sub_prefix;
pub use crate::collections::service_registration::Registration;
pub use crate::collections::transact::bytes_tx::BytesTx;
pub use crate::collections::unknown_fields::{Undecided, Versions, keep_unknown_fields};
pub use crate::collections::update_steps::update_bytes;
pub use crate::error::{error_at, unexpected, without_effect};
pub use crate::keys::compare_and_swap::swap_with_ttl;
pub use crate::keys::fenced_calls::fence_off_predecessors;
pub use crate::keys::many_keys::one_for_each;
pub use crate::keys::positions::{Positioned, positioned_changes};
pub use crate::keys::reads::read_with_revision;
pub use crate::keys::registered_keys::{Registered, as_relay};
pub use crate::keys::scans::{PAGE_MAX, RawScan, count_keys};
pub use crate::keys::sessions::retries::open_command_session;
pub use crate::lifecycle::LifecycleHooks;
pub use crate::lifecycle::shutdown_steps::{InUse, ShutdownSteps};
pub use crate::link::change_numbers::{HolderChanges, change_number};
pub use crate::link::watch_buffer::{Reading, WatchBuffer, change_size};
pub use crate::link::wrapper::wrapped;
pub use crate::link::{check_read_wait, check_write_wait};
pub use crate::locks::call_number::new_call;
pub use crate::locks::failover_fencing::with_locks_in;
pub use crate::locks::fencing::{in_current_scope, in_scope_of, under_lock};
pub use crate::locks::lock_tokens::{acquire_lock_up_to, on_behalf_of};
pub use crate::locks::queue::{LockQueue, QueuePlace, TurnStatus, poll_turn};
pub use crate::process::{LinkProfile, Process};
pub use crate::runner::jobs_for::{NewOffer, jobs_for};
