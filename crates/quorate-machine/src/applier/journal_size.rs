//! [`JournalSize`]: decides when a large state is written to the disk.

use quorate_core::Entry;
use quorate_core::internal::large_state_bytes;
use quorate_kv::Store;

/// Replaying an entry takes about as long as decoding this many bytes of a snapshot, apart from its command.
const REPLAY_COST_BYTES: u64 = 256;

/// What a restart would have to read: the snapshot on the disk, and the applied entries after it.
#[derive(Debug, Default)]
pub(crate) struct JournalSize {
    snapshot_bytes: u64,
    entry_bytes: u64,
    /// The part of the last snapshot besides the keys. Most of it is the program's state machine, whose size is otherwise
    /// unknown.
    other_bytes: u64,
    /// The largest size that the store reaches while the journal is replayed.
    peak_bytes: u64,
}

impl JournalSize {
    /// `entry` is about to be applied to `store`.
    pub(crate) fn add(&mut self, entry: &Entry, store: &Store) {
        self.peak_bytes = self.peak_bytes.max(store.bytes());
        self.entry_bytes += entry.size_bytes() as u64 + REPLAY_COST_BYTES;
    }

    /// A snapshot of about `bytes` replaces all entries so far.
    pub(crate) const fn restart(&mut self, bytes: u64) {
        self.snapshot_bytes = bytes;
        self.entry_bytes = 0;
        self.peak_bytes = 0;
    }

    /// That snapshot turned out to have `bytes`, of which `other_bytes` are not keys and values.
    pub(crate) const fn measured(&mut self, bytes: u64, other_bytes: u64) {
        self.snapshot_bytes = bytes;
        self.other_bytes = other_bytes;
    }

    /// Whether a snapshot would halve the journal. So snapshots never take more of the disk's bandwidth than the log, and
    /// a state that only grows needs none.
    pub(crate) fn wants_snapshot(&self, store: &Store) -> bool {
        self.snapshot_bytes + self.entry_bytes >= 2 * (store.bytes() + self.other_bytes)
    }

    /// The size of the journal while such a snapshot is written beside it.
    pub(crate) fn bytes_max(&self, store: &Store) -> u64 {
        3 * (store.bytes() + self.other_bytes)
    }

    /// Whether a restart would need far more memory than `store`, because most of a large state was deleted. Deletes are
    /// tiny entries, so the log may not ask for a snapshot for a long time.
    pub(crate) fn has_shrunk(&self, store: &Store) -> bool {
        self.peak_bytes >= 2 * (store.bytes() + self.other_bytes) + large_state_bytes()
    }
}
