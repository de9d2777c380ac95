//! The check with which a leader refuses writes that would exceed the cap on the size of the shared state. Entries that
//! aren't applied yet don't count.

use quorate_kv::{Failure, Op};
use quorate_replication::ConsistencyLevel;

use crate::cluster::state_cap::state_cap;
use crate::requests::Requests;
use crate::requests::context::RequestContext;

impl Requests {
    /// Checks that the state has room for `op`, and that the nodes which `level` needs can be
    /// reached.
    pub(super) fn can_hold(
        &self,
        op: &Op,
        level: ConsistencyLevel,
        ctx: &RequestContext<'_>,
    ) -> Result<(), Failure> {
        let store = ctx.raft.applier().store();
        store.has_room_for(op, state_cap(store)).map_err(Failure::Rejected)?;
        self.levels.reaches_all(ctx.now, level, ctx.raft)
    }
}
