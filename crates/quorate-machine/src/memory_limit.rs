//! [`MemoryLimit`]: how much state fits into a node's memory.
//!
//! The need is an estimate from the numbers of items and bytes. Resident memory would include the host program of an
//! embedded node, and may not fall when keys are deleted.

use quorate_kv::Store;
use quorate_kv::internal::memory_bytes;
use quorate_replication as replication;

/// The memory that a node may use, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryLimit(u64);

/// What a busy node takes without its state and its log.
const NODE_BYTES: u64 = 24 << 20;

/// The log is compacted at this fraction of the memory at the latest, and as much may wait for its commit.
const LOG_SHARE: u64 = 32;

/// While a follower catches up, the leader keeps the values that are overwritten meanwhile, and the entries that overwrite
/// them. Each can be as large as the state.
const STATE_COPIES: u64 = 3;

/// Even the smallest node has room for its locks, jobs and primary.
const STATE_BYTES_MIN: u64 = 1 << 20;

impl MemoryLimit {
    /// A limit of `bytes`.
    #[must_use]
    pub const fn new(bytes: u64) -> Self {
        Self(bytes)
    }

    pub(crate) const fn bytes(self) -> u64 {
        self.0
    }

    /// Lowers the limits of the log, if they would take too much of this memory.
    #[must_use]
    pub fn fit_log(self, config: replication::Config) -> replication::Config {
        let share = usize::try_from(self.0 / LOG_SHARE).unwrap_or(usize::MAX);
        replication::Config {
            compact_log_bytes: config.compact_log_bytes.min(share),
            // An entry takes a few hundred bytes, however small its command is.
            compact_log_entries: config.compact_log_entries.min(share as u64 / 256),
            uncommitted_bytes: config.uncommitted_bytes.min(share.max(2 * config.command_bytes)),
            ..config
        }
    }

    /// The most that a node with `store` takes, through snapshots and restarts.
    pub(crate) fn needed_for(self, store: &Store) -> u64 {
        self.overhead() + STATE_COPIES * memory_bytes(store)
    }

    /// The [size](Store::bytes) up to which `store` can grow with items like its present ones.
    ///
    /// It is never below the present size, so that a state that is already too large keeps its reserve for locks and jobs.
    pub(crate) fn state_bytes_max(self, store: &Store) -> u64 {
        let room = self.0.saturating_sub(self.needed_for(store)) / STATE_COPIES;
        let memory = memory_bytes(store).max(1);
        let growth = u128::from(room) * u128::from(store.bytes()) / u128::from(memory);
        let growth = if store.bytes() == 0 { room } else { growth as u64 };
        (store.bytes() + growth).max(STATE_BYTES_MIN)
    }

    /// The node itself, and its log: two intervals between snapshots, and the uncommitted entries with their requests.
    fn overhead(self) -> u64 {
        let log = self.fit_log(replication::Config::default());
        NODE_BYTES + 2 * (log.compact_log_bytes + log.uncommitted_bytes) as u64
    }
}
