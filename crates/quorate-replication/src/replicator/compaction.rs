//! Log compaction: when a snapshot is due, and which entries it lets the log drop.

use quorate_core::{LogIndex, LogView as _, Outbox, Record, Snapshot, SnapshotSource, buggify};

use crate::io::Output;
use crate::message::SnapshotHead;
use crate::replicator::Replicator;
use crate::replicator::peer::Peer;

impl Replicator {
    /// The index at which the entries after the newest snapshot exceed the compaction limits;
    /// `None` if they do not. All nodes with the same snapshot get the same index, so their next
    /// snapshots match, too.
    pub(crate) fn snapshot_due(&self) -> Option<LogIndex> {
        // Wait until the log has grown in proportion to the newest snapshot. That way, the total
        // size of all snapshots is bounded by the size of the log, however large the state is.
        let newest =
            self.log.snapshot_source().map_or(0, |snapshot| snapshot.state_len() / snapshot.pace());
        let bytes_max = self.config.compact_log_bytes.max(newest);
        let (entries, bytes) = self.log.compactable();
        if entries >= self.config.compact_log_entries || bytes >= bytes_max {
            return Some(self.log.compaction_index(self.config.compact_log_entries, bytes_max));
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
        for peer in self.leading.iter_mut().flat_map(|leading| &mut leading.peers) {
            peer.keep_append_times(&self.log);
        }
        self.log.compact(snapshot, self.config.keep_log_bytes, self.compaction_limit(index));
    }

    /// The last entry that compaction may remove. Entries after a snapshot that is being sent stay,
    /// unless the log is too large.
    fn compaction_limit(&self, snapshot_index: LogIndex) -> LogIndex {
        let peers = self.leading.iter().flat_map(|leading| &leading.peers);
        let oldest_in_transfer = peers.filter_map(Peer::snapshot_in_transfer).min();
        let has_room = self.log.bytes() < self.config.compact_log_bytes.saturating_mul(2);
        match oldest_in_transfer {
            Some(index) if has_room => index,
            _ => snapshot_index,
        }
    }
}
