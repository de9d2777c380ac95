//! Checks of consistency levels and write status (X8, X9).

use quorate_core::{DiskId, LogId, MemberKind};
use quorate_replication::{ConsistencyLevel, WriteState, WriteStatus};
use quorate_sim_engine::{Seat, Violation};

use super::Checks;
use crate::node::program::NodeProgram;

impl Checks {
    /// X9: the reported status of a write is true, and the reported nodes hold the write.
    pub(super) fn check_write_status(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        status: &WriteStatus,
    ) -> Result<(), Violation> {
        let id = status.log_id;
        let there = self.log.committed_at(id.index);
        let lie = |what: &str| {
            let message = format!(
                "{seat} reports {id} as {what}; the committed entry at this index is {there:?}"
            );
            Err(Violation::new("X9", message))
        };
        match status.state {
            WriteState::Committed if there.is_some_and(|there| there != id) => {
                return lie("committed");
            }
            WriteState::Committed if there.is_none() && !self.log.may_be_in_snapshot(id.index) => {
                return lie("committed");
            }
            WriteState::Overwritten if there == Some(id) => return lie("overwritten"),
            WriteState::Overwritten => {
                self.overwritten.insert(id);
            }
            WriteState::Committed => {
                for holder in status.acked.iter().filter_map(|id| program.seat_of(id)) {
                    let may_lack = self.atlas.is_harmed(holder) || self.disks.was_replaced(holder);
                    if !may_lack && !self.disks.holds(holder, id) {
                        let message = format!(
                            "{seat} lists {holder} as a holder of {id}, which is not on that disk"
                        );
                        return Err(Violation::new("X9", message));
                    }
                }
            }
            WriteState::Pending | WriteState::Unknown => {}
        }
        if status.reached == Some(ConsistencyLevel::Strong) {
            return self.held_by_all(seat, program, id);
        }
        Ok(())
    }

    /// X9: a write that was reported as overwritten is never committed.
    pub(super) fn check_not_overwritten(&self, seat: Seat, id: LogId) -> Result<(), Violation> {
        if self.overwritten.contains(&id) {
            let message = format!("{seat} committed {id}, which was reported as overwritten");
            return Err(Violation::new("X9", message));
        }
        Ok(())
    }

    /// X8: a strong write is on the disk of every data voter and replica of the configuration in
    /// force at its index, except members that a committed change has removed since.
    fn held_by_all(&self, seat: Seat, program: &NodeProgram, id: LogId) -> Result<(), Violation> {
        let Some(view) = self.configurations.committed_at(id.index) else { return Ok(()) };
        let configuration = &view.configuration;
        let halves = std::iter::once(&configuration.members).chain(&configuration.outgoing);
        let counts =
            |kind| matches!(kind, MemberKind::Voter | MemberKind::Lagging | MemberKind::Replica);
        for (name, member) in halves.flatten().filter(|(_, member)| counts(member.kind)) {
            let Some(holder) = program.seat_of(name) else { continue };
            let removed = self.configurations.committed_after(id.index).any(|later| {
                let later = &later.configuration;
                let mut halves = std::iter::once(&later.members).chain(&later.outgoing);
                !halves.any(|half| half.get(name).is_some_and(|now| now.disk == member.disk))
            });
            let is_gone = member.disk != DiskId::NONE && member.disk != program.disk_of(holder);
            let holds = if is_gone {
                self.disks.held(holder, member.disk, id)
            } else {
                self.disks.holds(holder, id)
            };
            if !removed && !holds && !self.atlas.is_harmed(holder) {
                let message =
                    format!("{seat} acknowledges {id} as strong, but {holder} does not hold it");
                return Err(Violation::new("X8", message));
            }
        }
        Ok(())
    }
}
