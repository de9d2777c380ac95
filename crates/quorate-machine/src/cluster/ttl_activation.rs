//! When a cluster may begin to use keys with a TTL.
//!
//! Releases up to 0.1.1 stop at the first [`Op::ExpireKeys`]. Unlike a format, that entry therefore waits for the first
//! write with a TTL, so that a cluster which never uses one can roll back.

use quorate_core::{Entry, LogView as _, NodeId, Payload};
use quorate_kv::{Command, Failure, Op};

use crate::cluster::members::Members;
use crate::cluster::peers::Peers;
use crate::replica::raft::RaftReplica;

pub(crate) const fn is_ttl_active(raft: &RaftReplica) -> bool {
    raft.applier().store().key_deadlines().is_some()
}

/// Whether keys with a TTL may be active once the whole log is applied. O(unapplied entries).
pub(crate) fn may_be_active_at_tip(raft: &RaftReplica) -> bool {
    let log = raft.log();
    let next = raft.applier().applied().index.next();
    let awaits_snapshot = next < log.first_index();
    is_ttl_active(raft) || awaits_snapshot || log.entries(next..=log.tip().index).any(expires_keys)
}

fn expires_keys(entry: &Entry) -> bool {
    let Payload::Command(bytes) = &entry.payload else { return false };
    matches!(quorate_wire::decode(bytes), Ok(Command { op: Op::ExpireKeys { .. }, .. }))
}

/// The failure that names the members for which the activation waits; `None` if it waits for none.
pub(crate) fn why_ttl_is_blocked(raft: &RaftReplica, peers: &Peers) -> Option<Failure> {
    if is_ttl_active(raft) {
        return None;
    }
    let members: Vec<NodeId> = Members::new(raft, peers).lacking_key_ttl().cloned().collect();
    (!members.is_empty()).then_some(Failure::TtlBlocked { members })
}

/// Refuses a write with a TTL at once if a member is known to be older.
pub(crate) fn check_releases(raft: &RaftReplica, peers: &Peers) -> Result<(), Failure> {
    let Some(failure) = why_ttl_is_blocked(raft, peers) else { return Ok(()) };
    let members = Members::new(raft, peers);
    let has_older = raft.configuration().ids().any(|id| members.cannot_expire_keys(id));
    if has_older { Err(failure) } else { Ok(()) }
}

/// Refuses the first write with a TTL at once if a member is dead or has left, because writes that wait would use up the
/// sessions of their process. Only the leader may ask, as a follower may not have applied the activation yet.
pub(crate) fn check_none_is_down(raft: &RaftReplica, peers: &Peers) -> Result<(), Failure> {
    let Some(failure) = why_ttl_is_blocked(raft, peers) else { return Ok(()) };
    let members = Members::new(raft, peers);
    let is_down = |id| members.gossiped(id).is_some_and(|member| !member.state.is_live());
    if raft.configuration().ids().any(is_down) { Err(failure) } else { Ok(()) }
}
