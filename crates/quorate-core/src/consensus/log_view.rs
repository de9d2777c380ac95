//! The view of the log that an election needs.

use crate::consensus::configuration::Configuration;
use crate::id::{LogId, LogIndex, NodeId};

/// The log as an election sees it. The election borrows the log for each decision, because a cached
/// copy could be out of date.
pub trait LogView {
    /// The ID of the last entry, durable or not.
    fn tip(&self) -> LogId;

    /// The configuration in force: that of the newest configuration entry, committed or not.
    fn configuration(&self) -> &Configuration;

    /// The commit index: entries up to here are known to be committed.
    fn commit(&self) -> LogIndex;

    /// The last index that is durable on the node's own disk. The default is for a log in memory.
    fn held(&self) -> LogIndex {
        LogIndex::ZERO
    }

    /// Whether `id` may campaign and lead: by the configuration in force, or by an earlier
    /// configuration if the later ones are not known to be committed.
    ///
    /// Earlier configurations count because the removed node may be the only one with the removal in its log. Until the
    /// removal is committed, it may also be the only node that can win an election (Ongaro 2014, section 4.2.2). The
    /// default is for a log with a fixed configuration.
    fn may_lead(&self, id: &NodeId) -> bool {
        self.configuration().may_lead(id)
    }
}
