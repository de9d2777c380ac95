//! Consistency levels: which replicas hold a write, and whether it is committed or overwritten.

use std::collections::BTreeSet;

use quorate_core::{
    Configuration, ConsistencyLevel, DiskId, LogId, LogIndex, LogView as _, MemberKind, NodeId,
    WriteState, WriteStatus, mutant,
};

use crate::log::Log;
use crate::replicator::Replicator;

/// A member and the disk on which it must hold a write. A new disk under the same name does not
/// count.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Holder {
    /// The member.
    pub id: NodeId,
    /// The disk; [`DiskId::NONE`] stands for any disk.
    pub disk: DiskId,
}

impl Log {
    /// The outcome of the entry `id`. Index *and* term count, since a new leader may have replaced
    /// the entry at this index.
    #[must_use]
    pub fn state_of(&self, id: LogId) -> WriteState {
        let commit = self.commit();
        if id.index == LogIndex::ZERO {
            return WriteState::Unknown;
        }
        if id.index <= commit {
            return match self.term_at(id.index) {
                Some(term) if term == id.term || mutant!("status-ignores-term") => {
                    WriteState::Committed
                }
                Some(_) => WriteState::Overwritten,
                // Its term proves nothing, because the terms start over when an ephemeral cluster restores a backup.
                None => WriteState::Unknown,
            };
        }
        // Every later leader holds the committed entries, and no entry of an earlier term follows
        // an entry of a later one. Otherwise the next leader's log may contain this entry, even if
        // this leader's does not.
        let newest = self.term_at(commit).unwrap_or_default();
        if id.term < newest { WriteState::Overwritten } else { WriteState::Pending }
    }
}

impl Replicator {
    /// The replicas that must hold the entry at `index` for [`ConsistencyLevel::Strong`], as of
    /// now; `None` if the log no longer shows the configuration at that index.
    #[must_use]
    pub fn strong_holders(&self, index: LogIndex) -> Option<Vec<Holder>> {
        let mut holders = strong_members(self.log.configuration_at(index)?);
        for (from, configuration) in self.log.configurations_after(index) {
            if from <= self.log.commit() {
                holders.retain(|holder| holder.remains_in(configuration));
            }
        }
        Some(holders)
    }

    /// Whether `holder` is known to hold the entry at `index` of this log on its disk.
    #[must_use]
    pub fn is_held_by(&self, holder: &Holder, index: LogIndex) -> bool {
        if holder.id == self.me {
            let own = holder.disk == DiskId::NONE || holder.disk == self.log.disk();
            return own && self.log.durable().index >= index;
        }
        // A peer's reports count for the disk that the current configuration names.
        if self.log.configuration().disk(&holder.id) != Some(holder.disk) {
            return false;
        }
        let Some(leading) = &self.leading else { return false };
        leading.find_peer(&holder.id).is_some_and(|peer| peer.matched() >= index)
    }

    /// The replicas that are known to hold the entry at `index` on disk, this node first.
    #[must_use]
    pub fn known_holders(&self, index: LogIndex) -> Vec<NodeId> {
        let own = self.log.durable().index >= index || mutant!("acked-overstated");
        let peers = self.leading.iter().flat_map(|leading| &leading.peers);
        // A witness knows the entry's id and holds no content.
        let peers = peers
            .filter(|peer| peer.matched() >= index && !peer.is_witness)
            .map(|peer| peer.id.clone());
        let itself = own.then(|| self.me.clone());
        itself.into_iter().chain(peers).collect()
    }

    /// The outcome of the write at `log_id`, as known to this node. Only a leader knows the other
    /// replicas that hold it.
    #[must_use]
    pub fn write_status(&self, log_id: LogId) -> WriteStatus {
        let state = self.log.state_of(log_id);
        let mut status =
            WriteStatus { log_id, state, reached: None, acked: Vec::new(), missing: Vec::new() };
        if !self.log.holds(log_id) {
            status.reached = (state == WriteState::Committed).then_some(ConsistencyLevel::Quorum);
            return status;
        }
        let index = log_id.index;
        status.acked = self.known_holders(index);
        let holders = self.strong_holders(index);
        let missing = holders.iter().flatten().filter(|holder| !self.is_held_by(holder, index));
        status.missing = missing.map(|holder| holder.id.clone()).collect();
        let is_held_by_all =
            holders.is_some() && status.missing.is_empty() && !self.has_one_copy(index);
        status.reached = match state {
            WriteState::Committed if is_held_by_all => Some(ConsistencyLevel::Strong),
            WriteState::Committed => Some(ConsistencyLevel::Quorum),
            _ => status.acked.contains(&self.me).then_some(ConsistencyLevel::Eventual),
        };
        status
    }
}

impl Holder {
    /// Whether the holder is a member of the committed `configuration`, in either half if that is
    /// joint.
    #[must_use]
    pub fn remains_in(&self, configuration: &Configuration) -> bool {
        let halves = std::iter::once(&configuration.members).chain(&configuration.outgoing);
        let named = |member: &quorate_core::Member| member.disk == self.disk;
        halves.into_iter().any(|half| half.get(&self.id).is_some_and(named))
    }
}

/// The data voters and replicas of both halves, each disk once.
fn strong_members(configuration: &Configuration) -> Vec<Holder> {
    let halves = std::iter::once(&configuration.members).chain(&configuration.outgoing);
    let counts = |kind: MemberKind| match kind {
        MemberKind::Replica if mutant!("replica-not-waited-for") => false,
        kind => kind.counts_for_strong(),
    };
    let members = halves.flatten().filter(|(_, member)| counts(member.kind));
    let holders = members.map(|(id, member)| Holder { id: id.clone(), disk: member.disk });
    holders.collect::<BTreeSet<_>>().into_iter().collect()
}
