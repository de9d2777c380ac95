//! What a node stores: log entries, journal records, snapshots and their format version, and the traits for the disk.
//! The write-ahead log itself is in `quorate-storage`.

pub(crate) mod bootstrap_promise;
pub(crate) mod disk;
pub(crate) mod format_version;
pub(crate) mod journal_record;
pub(crate) mod large_state;
pub(crate) mod log_entry;
pub(crate) mod snapshot;
pub(crate) mod snapshot_source;
