//! Log compaction: when a snapshot is due, and how the log takes it.

use quorate_core::{LogIndex, LogView as _, Outbox, Record, Snapshot, SnapshotSource, buggify};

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
    /// dropped.
    pub(crate) fn compact(&mut self, snapshot: Snapshot, out: &mut Outbox<Output>) {
        if snapshot.last.index <= self.log.snapshot_index() {
            return;
        }
        self.compact_log(snapshot.clone().into());
        self.commit_persisted(snapshot.last.index);
        out.push(Output::Persist(Record::Snapshot(snapshot)));
    }

    /// Compacts the log with a snapshot that is encoded on demand, and whose metadata is `head`. It also replaces
    /// the newest snapshot if both end with the same entry, which frees the encoded state.
    ///
    /// No record is emitted. The owner passes [`Log::snapshot_source`](crate::Log::snapshot_source)
    /// to the journal, which keeps the entries until it has written the snapshot.
    #[doc(hidden)]
    pub fn compact_lazily(&mut self, snapshot: SnapshotSource, head: SnapshotHead) {
        if snapshot.last().index >= self.log.snapshot_index() {
            self.compact_log(snapshot);
            self.log.describe_snapshot(head);
        }
    }

    fn compact_log(&mut self, snapshot: SnapshotSource) {
        let index = snapshot.last().index;
        self.snapshot_asked &= index == self.log.snapshot_index();
        self.log.set_snapshot(snapshot);
        self.trim_log();
    }

    /// How many bytes of entries make the next snapshot due. They grow in proportion to the newest snapshot, so that the
    /// total size of all snapshots is bounded by the size of the log, however large the state is.
    pub(super) fn snapshot_interval_bytes(&self) -> usize {
        let newest = self.log.snapshot_source();
        let for_state = newest.map_or(0, |snapshot| snapshot.state_len() / snapshot.pace());
        self.config.compact_log_bytes.max(for_state)
    }
}

/// About what an entry takes in memory, however small its command is.
pub(super) const ENTRY_MEMORY_BYTES: usize = 128;
