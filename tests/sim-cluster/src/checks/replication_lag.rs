//! R10: checks the replication lag that a leader reports.

use quorate_core::{Entry, LogId, LogIndex, LogView as _};
use quorate_replication::{Lag, Replica};
use quorate_sim_engine::{Seat, SeatSet, Violation};

use super::Checks;
use crate::node::program::NodeProgram;

impl Checks {
    /// R10: the reported position of a replica is never ahead of its real one, and each reported
    /// lag equals the part of the leader's log after that position.
    pub(super) fn check_reported_lag(
        &self,
        seat: Seat,
        program: &NodeProgram,
    ) -> Result<(), Violation> {
        let machine = &program.machine;
        let log = machine.log();
        let now = program.now;
        let tip = log.tip().index;
        let commit = log.commit();
        let clock = machine.replicator().cluster_time(now).0;
        for replica in machine.replicas(now) {
            let Some(holder) = program.seat_of(&replica.id) else { continue };
            let wrong = |what: &str| {
                let message = format!("{seat} reports {what} for {holder}: {replica:?}");
                Err(Violation::new("R10", message))
            };
            let Replica { sent, received, durable, applied, .. } = &replica;
            let in_order = sent.index >= received.index && received.index >= durable.index;
            if !in_order || sent.index > tip || applied.index > commit {
                return wrong("inconsistent positions");
            }
            let positions = [(sent, tip), (received, tip), (durable, tip), (applied, commit)];
            for (position, target) in positions {
                // Compacted entries have no size and no time in the log.
                if position.index.next() < log.first_index() {
                    continue;
                }
                let missing = || log.entries(position.index.next()..=target);
                let age = missing().next().map_or(0, |oldest| clock.saturating_sub(oldest.time.0));
                let truth = Lag {
                    entries: missing().count() as u64,
                    bytes: missing().map(Entry::size_bytes).sum::<usize>() as u64,
                    age: std::time::Duration::from_micros(age),
                };
                if position.lag != truth {
                    return wrong("a wrong lag");
                }
            }
            // The data of replaced disks is checked by `check_match_indexes`, and uncommitted
            // entries may be replaced.
            if self.atlas.is_harmed(holder) || self.disks.was_replaced(holder) {
                continue;
            }
            if !program.is_witness(holder) && applied.index > self.log.ever_applied(holder) {
                return wrong("an applied index that the replica never reached");
            }
            let index = durable.index.min(commit);
            let id = log.term_at(index).map(|term| LogId { term, index });
            let lacks = |id: LogId| id.index > LogIndex(1) && !self.disks.holds(holder, id);
            if id.is_some_and(lacks) {
                return wrong("a durable entry that is not on the disk");
            }
        }
        Ok(())
    }

    /// R10 in the calm phase: whether the leader reports for each node of `core` its real position,
    /// and no lag.
    pub(crate) fn reports_no_lag(&self, program: &NodeProgram, core: SeatSet) -> bool {
        let replicas = program.machine.replicas(program.now);
        let mut in_core = replicas.iter().filter_map(|replica| {
            let seat = program.seat_of(&replica.id)?;
            core.contains(seat).then_some((seat, replica))
        });
        in_core.all(|(seat, replica)| {
            let positions = [replica.sent, replica.received, replica.durable, replica.applied];
            positions.iter().all(|position| position.lag == Lag::default())
                && (program.is_witness(seat) || replica.applied.index == self.log.applied_by(seat))
        })
    }
}
