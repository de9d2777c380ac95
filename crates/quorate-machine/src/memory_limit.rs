//! [`MemoryLimit`]: how much state fits into a node's memory.
//!
//! The need is an estimate from the numbers of items and bytes. Resident memory would include the host program of an
//! embedded node, and may not fall when keys are deleted. `cargo xtask bench memory` compares the two.

use quorate_kv::Store;
use quorate_kv::internal::memory_bytes;
use quorate_replication as replication;

/// The memory that a node may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryLimit {
    bytes: u64,
    /// The node itself, and its log: two intervals between snapshots, and the uncommitted entries with their requests.
    overhead: u64,
}

/// What a busy node takes without its state and its log.
const NODE_BYTES: u64 = 24 << 20;

/// The log is compacted at this fraction of the memory at the latest, and as much may wait for its commit.
const LOG_SHARE: u64 = 32;

/// While a follower catches up, the leader's log grows by the size of the state, but by at most this fraction of the memory.
const CATCH_UP_SHARE: u64 = 8;

/// Even the smallest node has room for its locks, jobs and primary.
const STATE_BYTES_MIN: u64 = 1 << 20;

impl MemoryLimit {
    /// A limit of `bytes`. Lowers the limits of the `log` if they would take too much of it.
    #[must_use]
    pub fn fitting_log(bytes: u64, log: &mut replication::Config) -> Self {
        let share = usize::try_from(bytes / LOG_SHARE).unwrap_or(usize::MAX);
        log.compact_log_bytes = log.compact_log_bytes.min(share);
        // An entry takes a few hundred bytes, however small its command is. That can be four times its size.
        log.compact_log_entries = log.compact_log_entries.min(share as u64 / 256);
        log.keep_log_bytes = log.keep_log_bytes.min(share / 4);
        log.inflight_bytes = log.inflight_bytes.min(share / 4);
        log.uncommitted_bytes = log.uncommitted_bytes.min(share.max(2 * log.command_bytes));
        let log_bytes = 2 * (log.compact_log_bytes + log.uncommitted_bytes) as u64;
        Self { bytes, overhead: NODE_BYTES + log_bytes }
    }

    pub(crate) const fn bytes(self) -> u64 {
        self.bytes
    }

    pub(crate) const fn catch_up_bytes(self) -> u64 {
        self.bytes / CATCH_UP_SHARE
    }

    /// The most that a node with `store` takes, through snapshots, catch-ups and restarts.
    pub(crate) fn needed_for(self, store: &Store) -> u64 {
        self.peak(memory_bytes(store))
    }

    /// The [size](Store::bytes) up to which `store` can grow with items like its present ones.
    ///
    /// It is never below the present size, so that a state that is already too large keeps its reserve for locks and jobs.
    pub(crate) fn state_bytes_max(self, store: &Store) -> u64 {
        let memory = memory_bytes(store);
        let room = self.state_memory_max().saturating_sub(memory);
        let growth = (u128::from(room) * u128::from(store.bytes())).checked_div(memory.into());
        let growth = growth.map_or(room, |growth| growth as u64);
        (store.bytes() + growth).max(STATE_BYTES_MIN)
    }

    /// A snapshot keeps whatever is overwritten while it is being stored or sent, which can be the whole state.
    fn peak(self, state_memory: u64) -> u64 {
        self.overhead + 2 * state_memory + state_memory.min(self.catch_up_bytes())
    }

    /// The largest state whose [peak](Self::peak) fits.
    fn state_memory_max(self) -> u64 {
        let room = self.bytes.saturating_sub(self.overhead);
        (room / 3).max(room.saturating_sub(self.catch_up_bytes()) / 2)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_a_small_memory_lowers_the_limits_of_the_log() {
        let mut log = replication::Config::default();
        let _ = MemoryLimit::fitting_log(4 << 30, &mut log);
        assert_eq!(log, replication::Config::default());

        let _ = MemoryLimit::fitting_log(64 << 20, &mut log);
        assert_eq!((log.compact_log_bytes, log.compact_log_entries), (2 << 20, 8_192));
        assert_eq!((log.keep_log_bytes, log.inflight_bytes), (512 << 10, 512 << 10));
        assert_eq!(log.uncommitted_bytes, 8 << 20, "two of the largest commands still fit");
        assert_eq!(log.validate(), Ok(()));
    }

    proptest! {
        #[test]
        fn the_largest_state_just_fits(mebibytes in 64_u64..100_000, compact_log_bytes in 1_usize..1 << 30) {
            let mut log = replication::Config { compact_log_bytes, ..Default::default() };
            let limit = MemoryLimit::fitting_log(mebibytes << 20, &mut log);
            let largest = limit.state_memory_max();
            prop_assert!(limit.peak(largest) <= mebibytes << 20);
            prop_assert!(limit.peak(largest + 1) > mebibytes << 20);
        }
    }
}
