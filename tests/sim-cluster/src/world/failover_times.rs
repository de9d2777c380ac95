//! Measures failover times: from the loss of a leader to the next acknowledged write.

use quorate_core::{LogId, Term};
use quorate_sim_engine::{Fault, PartitionShape, Seat, SeatSet};

/// The clock starts when a leader crashes, is partitioned or pauses. It stops when a client learns that
/// a later leader committed its write. If the old leader goes on, nothing is measured.
#[derive(Debug, Default)]
pub(crate) struct Failovers {
    leading: SeatSet,
    /// The highest term that had a leader.
    term: Term,
    /// When the leader was lost, and its term.
    wanted: Option<(u64, Term)>,
    /// The measured times, in nanoseconds.
    pub(crate) times: Vec<u64>,
}

impl Failovers {
    /// Notes whether the node on `seat` leads `term` after its step.
    pub(crate) fn stepped(&mut self, seat: Seat, leads: bool, term: Term) {
        if leads {
            self.leading = self.leading.with(seat);
            self.term = self.term.max(term);
        } else {
            self.leading = self.leading.minus(SeatSet::only(seat));
        }
    }

    pub(crate) const fn crashed(&mut self, seat: Seat, now: u64) {
        self.gone(seat, now);
        self.leading = self.leading.minus(SeatSet::only(seat));
    }

    pub(crate) const fn struck(&mut self, fault: &Fault, seat: Option<Seat>, now: u64) {
        let takes_away = matches!(
            fault,
            Fault::Partition { shape: PartitionShape::One { .. }, .. } | Fault::Pause { .. }
        );
        if takes_away && let Some(seat) = seat {
            self.gone(seat, now);
        }
    }

    const fn gone(&mut self, seat: Seat, now: u64) {
        if self.leading.contains(seat) {
            self.wanted = Some((now, self.term));
        }
    }

    /// A client learned that its write is the entry `at`.
    pub(crate) fn acknowledged(&mut self, at: LogId, now: u64) {
        if let Some((since, term)) = self.wanted
            && at.term > term
        {
            self.times.push(now - since);
            self.wanted = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_sim_engine::{DiskLoss, Target};

    use super::*;

    #[test]
    fn only_a_write_of_a_later_leader_ends_a_failover() {
        let mut failovers = Failovers::default();
        failovers.stepped(Seat(1), true, Term(3));
        failovers.crashed(Seat(0), 5);
        failovers.acknowledged(LogId::new(4, 1), 6);
        assert!(failovers.times.is_empty(), "no leader crashed");
        failovers.crashed(Seat(1), 10);
        failovers.acknowledged(LogId::new(3, 2), 11);
        failovers.acknowledged(LogId::new(4, 3), 25);
        failovers.stepped(Seat(2), true, Term(4));
        let target = Target::Leader;
        failovers.struck(&Fault::Pause { target, lasting: 9 }, Some(Seat(2)), 30);
        let disk = DiskLoss::All;
        let down = 1;
        failovers.struck(&Fault::Crash { target, disk, down }, Some(Seat(2)), 31);
        failovers.acknowledged(LogId::new(5, 4), 40);
        assert_eq!(failovers.times, [15, 10]);
    }
}
