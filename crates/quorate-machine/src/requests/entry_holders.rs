//! The nodes that hold an entry. A member that came back on another disk holds nothing, even if it
//! acknowledged the entry before.

use quorate_core::{DiskId, LogId, LogIndex, NodeId, mutant};
use quorate_kv::{Answer, Reply};
use quorate_replication::{ConsistencyLevel, Holder, WriteStatus};

use crate::replica::raft::RaftReplica;

/// The nodes known to hold the entry at `index`.
pub(crate) fn known_holders(raft: &RaftReplica, index: LogIndex) -> Vec<NodeId> {
    let mut known = raft.replicator().known_holders(index);
    let configuration = raft.configuration();
    known.retain(|id| {
        let disk = raft.connected().get(id);
        id == raft.me() || disk.is_none_or(|disk| configuration.accepts_disk(id, *disk))
    });
    known
}

/// The state of the write at `at`, as far as this node knows.
pub(crate) fn write_status(raft: &RaftReplica, at: LogId) -> WriteStatus {
    let mut status = raft.replicator().write_status(at);
    let holders = raft.replicator().strong_holders(at.index);
    for holder in holders.iter().flatten().filter(|holder| is_elsewhere(raft, holder)) {
        status.acked.retain(|id| *id != holder.id);
        if !status.missing.contains(&holder.id) {
            status.missing.push(holder.id.clone());
        }
        status.reached = status.reached.min(Some(ConsistencyLevel::Quorum));
    }
    status
}

/// The answer to a committed write, with the nodes that hold it.
pub(crate) fn confirmed(raft: &RaftReplica, at: LogId, reply: Reply) -> Answer {
    let reached = ConsistencyLevel::Quorum;
    let acked = known_holders(raft, at.index);
    Answer::Written { reply, at, reached, acked }
}

/// The `holders` that are not known to hold the entry at `index`.
pub(crate) fn missing(raft: &RaftReplica, holders: &[Holder], index: LogIndex) -> Vec<NodeId> {
    if mutant!("strong-counts-majority") {
        return Vec::new();
    }
    let newest = raft.configuration();
    let counts = |holder: &Holder| {
        if mutant!("strong-counts-connected-only") {
            return holder.id == *raft.me() || raft.connected().contains_key(&holder.id);
        }
        holder.remains_in(newest) || !mutant!("strong-by-newest-members")
    };
    let lacks = |holder: &&Holder| {
        let holds = raft.replicator().is_held_by(holder, index) && !is_elsewhere(raft, holder);
        !holds && counts(holder)
    };
    holders.iter().filter(lacks).map(|holder| holder.id.clone()).collect()
}

/// Whether `holder` is connected from another disk than the one that must hold the entry.
fn is_elsewhere(raft: &RaftReplica, holder: &Holder) -> bool {
    let disk = raft.connected().get(&holder.id);
    holder.disk != DiskId::NONE && disk.is_some_and(|disk| *disk != holder.disk)
}
