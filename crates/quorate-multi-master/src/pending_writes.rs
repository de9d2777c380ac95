//! [`PendingWrites`]: writes that wait until enough masters have them on their disks.

use std::collections::BTreeMap;

use quorate_core::{Instant, Outbox};

use crate::io::{Output, RequestId, WriteError};

/// The writes of this process that wait for other masters, by number.
#[derive(Debug, Default)]
pub(crate) struct PendingWrites {
    writes: BTreeMap<u64, PendingWrite>,
    /// When to call [`PendingWrites::expire`] next. It may be too early.
    expire_at: Option<Instant>,
}

#[derive(Debug)]
pub(crate) struct PendingWrite {
    pub(crate) id: RequestId,
    /// How many disks must have the write.
    pub(crate) needed: usize,
    pub(crate) deadline: Instant,
}

impl PendingWrites {
    pub(crate) fn len(&self) -> usize {
        self.writes.len()
    }

    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.expire_at
    }

    pub(crate) fn insert(&mut self, number: u64, write: PendingWrite) {
        let at = self.expire_at.map_or(write.deadline, |at| at.min(write.deadline));
        self.expire_at = Some(at);
        self.writes.insert(number, write);
    }

    /// Acknowledges the writes that are on enough disks. `acked` has the highest number on the disk of each reachable
    /// peer.
    pub(crate) fn settle(&mut self, acked: &[u64], out: &mut Outbox<Output>) {
        self.writes.retain(|number, write| {
            let is_pending = disks(*number, acked) < write.needed;
            if !is_pending {
                out.push(Output::Answer { id: write.id, outcome: Ok(()) });
            }
            is_pending
        });
    }

    /// Times out the writes whose deadline has passed.
    pub(crate) fn expire(&mut self, now: Instant, acked: &[u64], out: &mut Outbox<Output>) {
        if self.expire_at.is_none_or(|at| at > now) {
            return;
        }
        self.writes.retain(|number, write| {
            let is_pending = write.deadline > now;
            if !is_pending {
                let disks = disks(*number, acked);
                let needed = write.needed;
                let outcome = Err(WriteError::Indeterminate { disks, needed });
                out.push(Output::Answer { id: write.id, outcome });
            }
            is_pending
        });
        self.expire_at = self.writes.values().map(|write| write.deadline).min();
    }
}

/// The number of disks with the write: the peers' and the local one. A peer cannot have the write before the local disk
/// has it.
fn disks(number: u64, acked: &[u64]) -> usize {
    1 + acked.iter().filter(|acked| **acked >= number).count()
}
