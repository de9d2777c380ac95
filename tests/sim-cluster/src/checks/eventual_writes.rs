//! R11: a write that was acknowledged with level eventual is never lost without a trace. It is in
//! the log of the disk that held it, committed, or among the rolled-back writes there.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{LogId, LogIndex, Recovered, RolledBackEntries, Term};
use quorate_sim_engine::{Seat, Violation};

use super::Checks;
use crate::node::program::NodeProgram;

/// Acknowledged eventual writes, and the rolled-back writes of each disk.
#[derive(Debug, Default)]
pub(super) struct EventualWrites {
    /// Writes that each disk was reported to hold and that may still be lost.
    acked: BTreeSet<(Seat, LogId)>,
    /// The rolled-back writes on each disk, by [`RolledBackEntries::at`].
    rejected: BTreeMap<(Seat, LogId), Vec<LogId>>,
}

const LAST: LogId = LogId { term: Term(u64::MAX), index: LogIndex(u64::MAX) };

impl EventualWrites {
    /// Notes the rolled-back writes that `seat` recovered at its start.
    pub(super) fn booted(&mut self, seat: Seat, recovered: &Recovered) {
        self.rejected.retain(|(other, _), _| *other != seat);
        for tail in &recovered.rejected {
            self.rejected(seat, tail);
        }
    }

    /// The disk of `seat` stores `tail`, a set of rolled-back writes.
    pub(super) fn rejected(&mut self, seat: Seat, tail: &RolledBackEntries) {
        let ids = tail.entries.iter().map(|entry| entry.id).collect();
        self.rejected.entry((seat, tail.at)).or_insert(ids);
    }

    /// The disk of `seat` deleted the rolled-back writes `at`.
    pub(super) fn settled(&mut self, seat: Seat, at: LogId) {
        self.rejected.remove(&(seat, at));
    }

    /// The disk of `seat` was replaced.
    pub(super) fn replaced(&mut self, seat: Seat) {
        self.acked.retain(|(other, _)| *other != seat);
        self.rejected.retain(|(other, _), _| *other != seat);
    }

    fn has_rejected(&self, seat: Seat, id: LogId) -> bool {
        let mut tails = self.rejected.range((seat, LogId::ZERO)..=(seat, LAST));
        tails.any(|(_, ids)| ids.contains(&id))
    }
}

impl Checks {
    /// A write was acknowledged because these disks hold it.
    pub(super) fn eventual_acknowledged(
        &mut self,
        program: &NodeProgram,
        id: LogId,
        holders: &[quorate_core::NodeId],
    ) -> Result<(), Violation> {
        if holders.is_empty() {
            let message = format!("{id} was acknowledged without a disk that holds it");
            return Err(Violation::new("R11", message));
        }
        for holder in holders.iter().filter_map(|id| program.seat_of(id)) {
            // The disk that held the write may have been replaced since.
            if !self.disks.was_replaced(holder) {
                self.eventual_writes.acked.insert((holder, id));
                self.check_eventual_writes(holder)?;
            }
        }
        Ok(())
    }

    /// Checks the writes of `seat` after its disk changed, or after another acknowledgement.
    pub(super) fn check_eventual_writes(&mut self, seat: Seat) -> Result<(), Violation> {
        let acked: Vec<LogId> = self
            .eventual_writes
            .acked
            .range((seat, LogId::ZERO)..=(seat, LAST))
            .map(|(_, id)| *id)
            .collect();
        for id in acked {
            let there = self.log.committed_at(id.index);
            // A harmed disk is not covered by the promise.
            if there == Some(id) || self.log.was_applied(id) || self.atlas.is_harmed(seat) {
                self.eventual_writes.acked.remove(&(seat, id));
                continue;
            }
            // For an index inside a snapshot, the committed entry may become known a little later.
            let is_covered = there.is_none() && self.disks.covers(seat, id.index);
            if !self.disks.has_in_log(seat, id)
                && !self.eventual_writes.has_rejected(seat, id)
                && !is_covered
            {
                let message = format!(
                    "{seat} was reported as a holder of the write {id}, and lost it without a record"
                );
                return Err(Violation::new("R11", message));
            }
        }
        Ok(())
    }
}
