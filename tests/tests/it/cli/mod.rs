//! The commands of `quoratectl`, beside running and stopped nodes.

pub(crate) mod atomic_output;
pub(crate) mod backup;
pub(crate) mod backup_room;
mod backup_series;
pub(crate) mod binary_values;
pub(crate) mod durations;
pub(crate) mod exports;
pub(crate) mod foreign_responses;
pub(crate) mod key_watch;
pub(crate) mod lock_list;
pub(crate) mod locked_command;
pub(crate) mod member_changes;
pub(crate) mod node_choice;
pub(crate) mod offline;
pub(crate) mod one_node;
pub(crate) mod prefixes;
pub(crate) mod quoratectl;
pub(crate) mod random_keys;
pub(crate) mod released_setup;
pub(crate) mod setup;
mod setup_options;
mod setup_tokens;
pub(crate) mod verify_backup;
