//! Log compaction: when a snapshot is due, and how the log takes it.

use quorate_core::internal::{SnapshotSource, is_detached};
use quorate_core::{LogIndex, LogView as _, Outbox, Record, Snapshot, buggify};

use crate::io::Output;
use crate::message::SnapshotHead;
use crate::replicator::Replicator;

impl Replicator {
    /// The index at which the entries after the newest snapshot exceed the compaction limits;
    /// `None` if they do not. All nodes with the same snapshot get the same index, so their next
    /// snapshots match, too.
    pub(crate) fn snapshot_due(&self) -> Option<LogIndex> {
        let bytes_max = self.snapshot_interval_bytes();
        let entries_for_state = (bytes_max - self.config.compact_log_bytes) / ENTRY_MEMORY_BYTES;
        let entries_max = self.config.compact_log_entries.saturating_add(entries_for_state as u64);
        let (entries, bytes) = self.log.compactable();
        if entries >= entries_max || bytes >= bytes_max {
            return Some(self.log.compaction_index(entries_max, bytes_max));
        }
        (entries > 0 && buggify("compact at once")).then_some(self.log.commit())
    }

    /// Compacts the log with a snapshot of this node's state machine. An outdated snapshot is
    /// dropped. A detached one only trims the log in memory, and the journal keeps its entries.
    pub(crate) fn compact(&mut self, snapshot: Snapshot, out: &mut Outbox<Output>) {
        if self.is_outdated(snapshot.last.index) {
            return;
        }
        if awaits_state(self) {
            self.flush_at = Some(self.now);
        }
        self.compact_log(snapshot.clone());
        if !is_detached(&snapshot) {
            self.commit_persisted(snapshot.last.index);
            out.push(Output::Persist(Record::Snapshot(snapshot)));
        }
    }

    pub(super) fn ask_for_awaited_state(&mut self, out: &mut Outbox<Output>) {
        if !self.snapshot_asked && awaits_state(self) {
            self.snapshot_asked = true;
            out.push(Output::SnapshotWanted { at: self.log.commit() });
        }
    }

    /// Whether a snapshot up to `index` adds nothing to the newest one.
    fn is_outdated(&self, index: LogIndex) -> bool {
        let newest = self.log.snapshot_index();
        index < newest || (index == newest && !self.log.is_detached())
    }

    fn compact_log(&mut self, snapshot: Snapshot) {
        self.snapshot_asked = false;
        self.log.set_snapshot(snapshot);
        self.trim_log();
    }

    /// How many bytes of entries make the next snapshot due. They grow in proportion to the newest snapshot, so that the
    /// total size of all snapshots is bounded by the size of the log. A detached snapshot costs almost nothing.
    pub(super) fn snapshot_interval_bytes(&self) -> usize {
        let for_state = self.log.snapshot().map_or(0, |snapshot| snapshot.state.len());
        self.config.compact_log_bytes.max(for_state)
    }
}

/// Whether a follower needs a snapshot, while the newest one is detached. The owner then answers
/// [`Output::SnapshotWanted`] with a real state.
#[must_use]
pub fn awaits_state(replicator: &Replicator) -> bool {
    let mut peers = replicator.leading.iter().flat_map(|leading| &leading.peers);
    replicator.log.is_detached() && peers.any(|peer| peer.awaits_state(&replicator.log))
}

/// Sends `snapshot`, whose metadata is `head`, to the followers that [wait](awaits_state) for one. The log
/// keeps it only detached, so it is freed when their transfers end.
pub fn send_lazily(replicator: &mut Replicator, snapshot: &SnapshotSource, head: &SnapshotHead) {
    if replicator.is_outdated(snapshot.last().index) {
        return;
    }
    for peer in replicator.leading.iter_mut().flat_map(|leading| &mut leading.peers) {
        if peer.awaits_state(&replicator.log) {
            peer.begin_lazy_transfer(replicator.now, snapshot.clone(), head.clone());
            replicator.flush_at = Some(replicator.now);
        }
    }
    replicator.compact_log(snapshot.detached());
}

/// About what an entry takes in memory, however small its command is.
pub(super) const ENTRY_MEMORY_BYTES: usize = 128;
