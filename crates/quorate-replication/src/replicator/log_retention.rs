//! Drops the entries that the newest snapshot contains, except those that followers still need.
//!
//! A follower that receives a large state falls far behind meanwhile. If the leader dropped those entries, during the
//! transfer or afterwards, the follower would need the next snapshot too, and might never catch up. So the log may grow by
//! the size of the state. That is enough for a follower that receives the state faster than the log grows.

use std::time::Duration;

use quorate_core::{LogIndex, LogView as _, NodeId};

use crate::replicator::Replicator;
use crate::replicator::compaction::ENTRY_MEMORY_BYTES;
use crate::replicator::peer::Peer;

/// How long the log keeps growing for a follower without a connection.
const RECONNECT_MAX: Duration = Duration::from_secs(10);

/// Freeing this many entries takes a few milliseconds. All at once could silence a leader for an election timeout.
const DROPPED_AT_ONCE_MAX: u64 = 1 << 16;

impl Replicator {
    /// Called with each new snapshot.
    pub(super) fn trim_log(&mut self) {
        let mut limit = self.log.snapshot_index();
        if self.large_state_bytes().is_some() {
            limit = limit.min(LogIndex(self.log.base().index.0 + DROPPED_AT_ONCE_MAX));
        }
        let peers = self.leading.iter().flat_map(|leading| &leading.peers);
        let limit = peers.filter_map(|peer| self.keeps_entries_after(peer)).fold(limit, Ord::min);

        for peer in self.leading.iter_mut().flat_map(|leading| &mut leading.peers) {
            peer.keep_append_times(&self.log);
        }
        self.log.trim(self.config.keep_log_bytes, limit);
        for peer in self.leading.iter_mut().flat_map(|leading| &mut leading.peers) {
            peer.drop_outdated_transfer(&self.log);
        }
    }

    /// Called with each commit, because the next snapshot of a large state may be far off.
    pub(super) fn continue_trimming(&mut self) {
        let has_surplus = self.log.bytes_in_snapshot() > self.config.keep_log_bytes;
        if has_surplus && self.large_state_bytes().is_some() {
            self.trim_log();
        }
    }

    /// The size of the newest snapshot, if it is so large that the limits of the log grow with it.
    fn large_state_bytes(&self) -> Option<usize> {
        let bytes = self.log.snapshot_source()?.state_len();
        (bytes > self.config.compact_log_bytes).then_some(bytes)
    }

    /// The index after which the log keeps all entries for `peer`; `None` if it keeps none for it.
    fn keeps_entries_after(&self, peer: &Peer) -> Option<LogIndex> {
        let compact_log_bytes = self.config.compact_log_bytes;
        if let Some(state_bytes) = self.large_state_bytes()
            && !peer.is_witness
            && !self.has_long_been_lost(&peer.id)
        {
            // A snapshot can be a whole interval old when its transfer begins.
            let bytes_max = self.snapshot_interval_bytes() + state_bytes + compact_log_bytes;
            let after = peer.continues_after();
            let fits = after >= self.log.base().index && self.memory_after(after) < bytes_max;
            return fits.then_some(after);
        }
        let has_room = self.log.bytes() < compact_log_bytes.saturating_mul(2);
        if has_room { peer.snapshot_in_transfer() } else { None }
    }

    fn has_long_been_lost(&self, id: &NodeId) -> bool {
        self.lost_connections.get(id).is_some_and(|since| self.now.since(*since) > RECONNECT_MAX)
    }

    /// Estimates the memory of the entries after `index` from the average size of all entries. `O(1)`.
    fn memory_after(&self, index: LogIndex) -> usize {
        let count_after = |index: LogIndex| (self.log.tip().index.0 - index.0) as usize;
        let average_bytes = self.log.bytes() / count_after(self.log.base().index).max(1);
        count_after(index) * average_bytes.max(ENTRY_MEMORY_BYTES)
    }
}
