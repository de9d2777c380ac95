//! Format activation: a leader activates the next format of the log once all members can read it. Until then, it holds
//! back the writes that need that format. A new cluster starts in the newest format, so this migrates older directories.

use quorate_core::internal::formats_after;
use quorate_core::{Instant, NodeId};
use quorate_kv::{Failure, Op};
use quorate_replication as replication;

use crate::cluster::members::Members;
use crate::cluster::peers::Peers;
use crate::replica::raft::RaftReplica;

/// Activates the next format if this node leads and sees that all members can read it. Returns whether it did.
pub(crate) fn activate_next_format(now: Instant, raft: &mut RaftReplica, peers: &Peers) -> bool {
    let before = raft.log().format();
    // An old leader that leaves the cluster is not in the configuration itself.
    let Some(next) = formats_after(before).next() else { return false };
    if raft.is_leading() && Members::new(raft, peers).lacking_next_format().next().is_none() {
        raft.replicate(now, replication::Input::BeginFormat(next));
    }
    raft.log().format() > before
}

/// Whether every member can read `op`. A command also needs the program's state machine, which is activated a moment
/// after a new cluster starts.
pub(crate) fn can_be_read(op: &Op, raft: &RaftReplica) -> bool {
    let is_activated = raft.applier().store().state_machine().is_some();
    let awaits_state_machine = op.state_machine_op().is_some() && !is_activated;
    let is_readable = op.format() <= raft.log().format();
    is_readable && !awaits_state_machine
}

/// Why a held write was not proposed before its deadline.
pub(crate) fn why_held(op: &Op, raft: &RaftReplica, peers: &Peers) -> Failure {
    if can_be_read(op, raft) {
        let is_queued = op.state_machine_op().is_some() && !raft.state().commands().has_room();
        return if is_queued { Failure::Overloaded } else { Failure::NoLeader };
    }
    if !matches!(op, Op::StateMachine(_)) && op.format() > raft.log().format() {
        return Failure::OlderRelease;
    }
    let members: Vec<NodeId> = Members::new(raft, peers).lacking_state_machine().cloned().collect();
    // If all members run the state machine, then no majority has acknowledged its first entry.
    if members.is_empty() { Failure::NoLeader } else { Failure::StateMachineMissing { members } }
}
