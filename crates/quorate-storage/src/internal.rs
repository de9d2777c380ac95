//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::format::snapshot::reader::SnapshotReader;
pub use crate::journal::append_and_sync::begin_large_format;
pub use crate::journal::background_snapshot::{cancel_snapshots, compact, has_compacted};
pub use crate::journal::detached_state::{DetachedState, disk_of};
pub use crate::journal::examine::{examine_with, is_journal_file, journal_bytes_on};
pub use crate::journal::flags::{has_flag, set_flag};
pub use crate::journal::options::detach_above;
pub use crate::journal::put_aside::{examine_aside_with, prefixes as aside_prefixes};
pub use crate::journal::receive_snapshot::{open_snapshot, receive_piece, receive_whole};
pub use crate::journal::replace_state::replace_from;
pub use crate::journal::restore_backup::finish_restore_from;
pub use crate::room::Room;
