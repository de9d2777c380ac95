//! The limit on the size of the shared state: 512 MiB. A leader refuses writes that would exceed it.

/// The maximum size of the state in bytes, not counting entries that aren't applied yet. It is half the size limit of a
/// snapshot, which is held in memory and written in one piece.
pub(crate) const STATE_BYTES_MAX: u64 = 512 << 20;
