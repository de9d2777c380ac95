//! After a stall, a leader asks a majority whether it still leads before it appends more writes.
//!
//! It may have been replaced meanwhile. A write that it appended would then end as unknown, whereas one that it holds
//! back goes on to the new leader. Safety doesn't depend on this.

use std::time::Duration;

use quorate_core::Instant;
use quorate_replication::{self as replication, ReadId};

use crate::replica::raft::RaftReplica;

#[derive(Debug, Default)]
pub(crate) struct StallCheck {
    /// What the voter's clock had skipped when this node was last known to lead.
    skipped: Duration,
    is_asking: bool,
}

impl StallCheck {
    /// The check is a linearizable read with this number. The numbers of requests start at 1.
    pub(crate) const READ: u64 = 0;

    /// Whether writes must wait. If so, the log will answer or refuse [`READ`](Self::READ).
    pub(crate) fn holds_writes(&mut self, now: Instant, raft: &mut RaftReplica) -> bool {
        if !self.is_asking && raft.voter().clock().skipped() > self.skipped {
            self.is_asking = true;
            raft.replicate(now, replication::Input::Read { id: ReadId(Self::READ) });
        }
        self.is_asking
    }

    /// Lets writes pass until the next stall.
    pub(crate) const fn end(&mut self, raft: &RaftReplica) {
        self.skipped = raft.voter().clock().skipped();
        self.is_asking = false;
    }
}
