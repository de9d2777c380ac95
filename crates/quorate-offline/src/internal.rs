//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::backup_contents::{backup_of, first_position, numbers_after, store_in};
pub use crate::backup_format::{BackupFile, backup_file, backup_snapshot, new_backup};
pub use crate::data_dir::log_of;
pub use crate::disk_tasks::{OpenedState, run_disk_task};
pub use crate::load_state::{LoadError, load_state};
pub use crate::recovery::{is_recovered, prepare_ephemeral_recovery};

/// The multi-master data of a backup.
pub mod multi_master {
    pub use crate::multi_master::{add_to, is_pending, of, read, remove};
}
