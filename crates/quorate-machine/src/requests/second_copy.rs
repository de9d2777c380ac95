//! [`SecondCopies`]: the second copy of each write in a cluster with a single voter. That voter commits a write on its
//! own, so losing its disk could lose acknowledged writes. While a replica keeps up, a write is therefore acknowledged
//! only once the replica holds it too.
//!
//! A silent or slow replica delays writes for about one election timeout. After that, answers name
//! the voter as the only holder.

use std::collections::VecDeque;

use quorate_core::{LogIndex, MemberKind, NodeId};
use quorate_replication::Progress;

use crate::cluster::leadership_transfer::LeadershipTransfer;
use crate::replica::raft::RaftReplica;
use crate::requests::context::RequestContext;
use crate::requests::entry_holders::confirmed;
use crate::requests::pending::{Pending, Stage};

/// Committed writes that wait for a second copy, with the number of each request. Indexes rise.
#[derive(Debug, Default)]
pub(crate) struct SecondCopies(VecDeque<(LogIndex, u64)>);

impl SecondCopies {
    /// The write of request `number`, at `index`, waits for its second copy.
    pub(crate) fn wait(&mut self, index: LogIndex, number: u64) {
        self.0.push_back((index, number));
    }

    /// This node lost its leadership.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Answers committed writes that have a second copy, or will not get one soon.
    pub(crate) fn answer(&mut self, pending: &mut Pending, ctx: &mut RequestContext<'_>) {
        while let Some((index, number)) = self.0.front().copied() {
            // This also applies if the replica became a voter meanwhile.
            if has_one_copy_yet(index, ctx.raft, ctx.leadership) {
                return;
            }
            self.0.pop_front();
            // The write may have been answered at its deadline.
            let Some(open) = pending.remove(number) else { continue };
            if let Stage::Confirmed { at, reply } = open.stage {
                ctx.reply(open.origin, confirmed(ctx.raft, at, reply));
            }
        }
    }
}

/// Whether the write at `index` was committed by this node's vote alone, and a replica will soon hold
/// it.
pub(crate) fn awaits_second_copy(
    index: LogIndex,
    raft: &RaftReplica,
    leadership: &LeadershipTransfer,
) -> bool {
    let configuration = raft.configuration();
    let is_alone = configuration.voters().eq([raft.me()]);
    is_alone && configuration.members.len() > 1 && has_one_copy_yet(index, raft, leadership)
}

/// Whether no other data member holds the write at `index` yet, but one will soon.
fn has_one_copy_yet(index: LogIndex, raft: &RaftReplica, leadership: &LeadershipTransfer) -> bool {
    let configuration = raft.configuration();
    let counts = |id: &NodeId| {
        id != raft.me() && configuration.kind(id).is_some_and(MemberKind::counts_for_strong)
    };
    let holds =
        |peer: Progress| peer.durable >= index && counts(&peer.id) && raft.reaches(&peer.id);
    !raft.replicator().progress().any(holds)
        && configuration.ids().any(|id| counts(id) && leadership.follows_closely(id, raft))
}
