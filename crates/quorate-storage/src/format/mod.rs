//! The on-disk format: file names, and the bytes of segments, frames, snapshots and rolled-back
//! entries. The `journal` module decides when these files are written and removed.

pub(crate) mod checkpoint;
pub(crate) mod codec;
pub(crate) mod file_names;
pub(crate) mod frame;
pub(crate) mod rolled_back;
pub(crate) mod segment;
pub(crate) mod skipped_entries;
pub(crate) mod snapshot;
pub(crate) mod version;
