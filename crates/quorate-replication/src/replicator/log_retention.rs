//! Drops the entries that the newest snapshot contains, except those that followers still need.
//!
//! A follower that receives a large state falls far behind meanwhile. If the leader dropped those entries, during the
//! transfer or afterwards, the follower would need the next snapshot too, and might never catch up. So the log may grow by
//! the size of the state. That is enough for a follower that receives the state faster than the log grows.
//!
//! With a detached snapshot the log also keeps a sixteenth of the state's size for any follower, such as one that restarts.

use std::time::Duration;

use quorate_core::internal::state_bytes_of;
use quorate_core::{LogIndex, LogView as _};

use crate::replicator::Replicator;
use crate::replicator::compaction::ENTRY_MEMORY_BYTES;
use crate::replicator::peer::Peer;

/// How long the log keeps growing for a follower without a connection.
const RECONNECT_MAX: Duration = Duration::from_secs(10);

/// How long it keeps growing for a connected follower that acknowledges nothing, for example because its disk hangs.
const STALL_MAX: Duration = Duration::from_secs(30);

/// The log keeps the size of a detached state divided by this.
const KEPT_SHARE: usize = 16;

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
        self.log.trim(self.keep_bytes(), limit);
        for peer in self.leading.iter_mut().flat_map(|leading| &mut leading.peers) {
            peer.drop_outdated_transfer(&self.log);
        }
    }

    /// Called with each commit, because the next snapshot of a large state may be far off.
    pub(super) fn continue_trimming(&mut self) {
        let has_surplus = self.log.bytes_in_snapshot() > self.keep_bytes();
        if has_surplus && self.large_state_bytes().is_some() {
            self.trim_log();
        }
    }

    /// The size of the newest snapshot, if it is so large that the limits of the log grow with it.
    fn large_state_bytes(&self) -> Option<usize> {
        let bytes = usize::try_from(state_bytes_of(self.log.snapshot()?)).ok()?;
        (bytes > self.config.compact_log_bytes || self.log.is_detached()).then_some(bytes)
    }

    /// How many bytes of the entries in the newest snapshot are kept even if no follower needs them now.
    fn keep_bytes(&self) -> usize {
        if !self.log.is_detached() {
            return self.config.keep_log_bytes;
        }
        let memory = self.large_state_bytes().unwrap_or_default() / KEPT_SHARE;
        let entry_bytes = self.average_entry_bytes();
        let entries = memory / entry_bytes.max(ENTRY_MEMORY_BYTES);
        self.config.keep_log_bytes.max(entries * entry_bytes)
    }

    /// The index after which the log keeps all entries for `peer`; `None` if it keeps none for it.
    fn keeps_entries_after(&self, peer: &Peer) -> Option<LogIndex> {
        let compact_log_bytes = self.config.compact_log_bytes;
        if let Some(state_bytes) = self.large_state_bytes()
            && !peer.is_witness
            && !self.has_given_up_on(peer)
        {
            // The size of a detached snapshot is an estimate, which can be far too low.
            let state_bytes = state_bytes.max(peer.sent_state_bytes().unwrap_or_default());
            // A snapshot can be a whole interval old when its transfer begins.
            let bytes_max = self.snapshot_interval_bytes() + state_bytes + compact_log_bytes;
            let after = peer.continues_after();
            let fits = after >= self.log.base().index
                && self.memory_after(after) < bytes_max
                && self.fits_catch_up_limit(after);
            return fits.then_some(after);
        }
        let has_room = self.log.bytes() < compact_log_bytes.saturating_mul(2);
        if has_room { peer.snapshot_in_transfer() } else { None }
    }

    /// Whether the log stops growing for `peer`, because it is stuck or its connection is lost.
    fn has_given_up_on(&self, peer: &Peer) -> bool {
        if self.log.is_detached() && self.now.since(peer.advanced_at()) > STALL_MAX {
            return true;
        }
        let Some(since) = self.lost_connections.get(&peer.id) else { return false };
        let kept_share_suffices = self.log.is_detached() && !peer.is_catching_up();
        kept_share_suffices || self.now.since(*since) > RECONNECT_MAX
    }

    /// Whether the entries after `index` are within [`limit_catch_up`], even if each costs a full overhead.
    fn fits_catch_up_limit(&self, index: LogIndex) -> bool {
        let memory = self.count_after(index) * (self.average_entry_bytes() + ENTRY_MEMORY_BYTES);
        memory.saturating_sub(self.snapshot_interval_bytes()) < self.catch_up_bytes_max
    }

    /// Estimates the memory of the entries after `index` from the average size of all entries. `O(1)`.
    fn memory_after(&self, index: LogIndex) -> usize {
        self.count_after(index) * self.average_entry_bytes().max(ENTRY_MEMORY_BYTES)
    }

    fn average_entry_bytes(&self) -> usize {
        self.log.bytes() / self.count_after(self.log.base().index).max(1)
    }

    fn count_after(&self, index: LogIndex) -> usize {
        (self.log.tip().index.0 - index.0) as usize
    }
}

/// From now on, the log grows by at most `bytes` for a follower that catches up, even if the state is larger. A follower that
/// falls further behind starts again with a newer snapshot.
pub const fn limit_catch_up(replicator: &mut Replicator, bytes: usize) {
    replicator.catch_up_bytes_max = bytes;
}
