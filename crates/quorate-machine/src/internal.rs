//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use quorate_raft::internal::*;

pub use crate::applier::background_work::STATE_DAMAGED;
pub use crate::applier::disk_task::{DiskTask, StateToLoad};
pub use crate::applier::first_state::{Creator, FirstState};
pub use crate::applier::lazy_snapshot::{encode_for_node, encode_lazily, is_large};
pub use crate::applier::loaded_state::LoadedState;
pub use crate::applier::snapshot_format::try_encode;
pub use crate::applier::split_snapshot::SplitSnapshot;
pub use crate::applier::split_snapshot::split_snapshot;
pub use crate::applier::{Applier, SnapshotError, store_of};
pub use crate::cluster::gossip_tags::{COPYING, left_to_copy};
pub use crate::cluster::peers::{BOOTSTRAP_TAG, MAY_CREATE};
pub use crate::cluster::placement::Zones;
pub use crate::cluster::state_cap::publish_state_cap;
pub use crate::cluster::voter_changes::{lacks_voters, outlasts_autopilot};
pub use crate::ephemeral::{LEADERLESS_MIN, Report, Response, Survey};
pub use crate::limit_usage::multi_master_usage;
pub use crate::limit_usage::{is_limit_reached, is_memory_limit, limit_problem, limit_usages};
pub use crate::memory_limit::MemoryLimit;
pub use crate::node::startup::start_loaded;
pub use crate::node::view::{
    apply_needs_restart, copy_state, expiry_lag, freeze_log, is_applying_on_time, is_state_whole,
    journal_bytes_max, limit_memory, memory_usage, other_state_cap, read_view,
    run_commands_in_batches, state_machine_conflict, stream_large_states, tickets_after,
};
pub use crate::replica::apply_lag::{APPLY_BEHIND, APPLY_SLOW, APPLY_STUCK};
pub use crate::replica::witness::is_of_witness;
pub use crate::requests::read_view::ReadView;
pub use crate::requests::rolled_back_writes::command;
pub use crate::state_machine::Unreadable;
pub use crate::state_machine::{
    check_start, has_dropped_field, keep_decoded, recode_command, supervised,
};
pub use crate::status::CUT_OFF;
