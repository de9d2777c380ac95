//! Sync policy: which records must be on the disk before they count, even with
//! [`Durability::Memory`](quorate_core::Durability::Memory).

use quorate_core::{Entry, LogIndex, LogView as _, Payload, Record};

use crate::log::Log;

/// The journal's state, as far as the policy depends on it.
#[derive(Debug, Hash)]
pub(super) struct SyncPolicy {
    /// The highest commit index that the journal knows.
    marked: LogIndex,
    /// How many configuration changes there were before the newest entries in the journal.
    changes: u64,
}

impl SyncPolicy {
    /// The journal's state at startup.
    pub(super) fn of(log: &Log) -> Self {
        Self { marked: log.commit(), changes: log.configuration_changes() }
    }

    /// Whether `record` counts only once it is on the disk. Any other record may be lost in a power
    /// failure. The node can then tell from its disk that entries may be missing, and other nodes
    /// still hold them. See [`Log::tolerates_lost_tail`].
    pub(super) fn wants_disk(&mut self, record: &Record, log: &Log) -> bool {
        let tolerates_loss = log.tolerates_lost_tail(self.marked);
        match record {
            Record::Entries(entries) => {
                // The number also changes when new entries replace a configuration entry.
                let changes = log.configuration_changes();
                let changes_before = std::mem::replace(&mut self.changes, changes);
                let is_configuration =
                    |entry: &Entry| matches!(entry.payload, Payload::Configuration(_));
                !tolerates_loss || changes != changes_before || entries.iter().any(is_configuration)
            }
            Record::Commit(index) => {
                self.marked = self.marked.max(*index);
                // This mark lets later entries count before they are on the disk, so the mark
                // itself must be there first.
                !tolerates_loss
            }
            Record::Snapshot(snapshot) => {
                self.marked = self.marked.max(snapshot.last.index);
                true
            }
            Record::Identity(_)
            | Record::Ballot(_)
            | Record::BootstrapPromise(_)
            | Record::Rejected(_)
            | Record::Settled(_)
            | Record::Reset(_) => true,
        }
    }
}
