//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::consensus::{bootstrap_at, replicator_mut};
pub use crate::message::head_of_source;
pub use crate::replicator::compaction::{awaits_state, send_lazily};
pub use crate::replicator::follower::freeze_log;
pub use crate::replicator::install_snapshot::{pass_on_snapshots_above, set_loading, take_pieces};
pub use crate::replicator::log_retention::limit_catch_up;
pub use crate::replicator::read_index::confirmed_read_index;
pub use crate::replicator::state_digests::doubts_state;
pub use crate::replicator::witness::replace_silent_leader;
