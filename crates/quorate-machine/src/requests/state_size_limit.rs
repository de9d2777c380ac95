//! The check with which a leader refuses writes that would exceed the cap on the size of the shared state, or its own
//! memory. Entries that aren't applied yet don't count.

use quorate_kv::{Failure, Op};
use quorate_replication::ConsistencyLevel;

use crate::cluster::state_cap::state_cap;
use crate::memory_limit::MemoryLimit;
use crate::requests::Requests;
use crate::requests::context::RequestContext;

impl Requests {
    pub(crate) const fn memory_limit(&self) -> Option<MemoryLimit> {
        self.memory_limit
    }

    pub(crate) const fn limit_memory(&mut self, limit: MemoryLimit) {
        self.memory_limit = Some(limit);
    }

    /// Checks that the state has room for `op`, and that the nodes which `level` needs can be
    /// reached.
    pub(super) fn can_hold(
        &self,
        op: &Op,
        level: ConsistencyLevel,
        ctx: &RequestContext<'_>,
    ) -> Result<(), Failure> {
        let store = ctx.raft.applier().store();
        let in_memory = self.memory_limit.map_or(u64::MAX, |limit| limit.state_bytes_max(store));
        store.has_room_for(op, state_cap(store).min(in_memory)).map_err(Failure::Rejected)?;
        self.levels.reaches_all(ctx.now, level, ctx.raft)
    }
}
