//! Remembers which writes this node has acknowledged before their commit. Only those are lost if their entries are
//! rolled back. The client of any other write knows that its outcome is unknown.

use std::collections::{BTreeMap, VecDeque};

use quorate_core::{LogId, LogIndex, Term};

/// For each recent term that this process has led: the indexes of the acknowledged entries that are not applied yet, in
/// ascending order.
#[derive(Debug, Default)]
pub(crate) struct EarlyAcknowledgements(BTreeMap<Term, VecDeque<LogIndex>>);

impl EarlyAcknowledgements {
    pub(crate) fn led(&mut self, term: Term) {
        self.0.entry(term).or_default();
    }

    pub(crate) fn add(&mut self, id: LogId) {
        if let Some(indexes) = self.0.get_mut(&id.term)
            && let Err(position) = indexes.binary_search(&id.index)
        {
            indexes.insert(position, id.index);
        }
    }

    /// Forgets the entries that can no longer be rolled back once `applied` is committed.
    pub(crate) fn forget_up_to(&mut self, applied: LogId) {
        self.0.retain(|term, _| *term >= applied.term);
        if let Some(indexes) = self.0.get_mut(&applied.term) {
            indexes.drain(..indexes.partition_point(|index| *index <= applied.index));
        }
    }

    /// Whether the uncommitted entry `id` may have been acknowledged. Only the leader of its term can rule that out.
    pub(crate) fn may_include(&self, id: LogId) -> bool {
        self.0.get(&id.term).is_none_or(|indexes| indexes.binary_search(&id.index).is_ok())
    }
}
