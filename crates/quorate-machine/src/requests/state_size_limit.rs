//! The limit on the size of the shared state, 512 MiB, and the check with which a leader refuses writes that would
//! exceed it.

use quorate_dist_state::{Failure, Op};
use quorate_replication::ConsistencyLevel;

use crate::requests::Requests;
use crate::requests::context::RequestContext;

/// The maximum size of the state in bytes, not counting entries that aren't applied yet. It is half the size limit of a
/// snapshot, which is held in memory and written in one piece.
pub(crate) const STATE_BYTES_MAX: u64 = 512 << 20;

impl Requests {
    /// Checks that the state has room for `op`, and that the nodes which `level` needs can be
    /// reached.
    pub(super) fn can_hold(
        &self,
        op: &Op,
        level: ConsistencyLevel,
        ctx: &RequestContext<'_>,
    ) -> Result<(), Failure> {
        let has_room = ctx.raft.applier().store().has_room_for(op, STATE_BYTES_MAX);
        has_room.map_err(Failure::Rejected)?;
        self.levels.reaches_all(ctx.now, level, ctx.raft)
    }
}
