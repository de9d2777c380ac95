//! The fault atlas: limits disk faults so that a quorum keeps all acknowledged data.
//!
//! A node must detect damage to any data that is followed by later synced data. If it loses other synced data without
//! noticing, the report counts the run as *beyond* the guarantees.

use quorate_sim_engine::{Fault, Seat, SeatSet};

use crate::checks::majority;

/// Which disks were harmed, and which faults are still permitted.
///
/// All promises of a node rest on its disk: entries, votes, terms, bootstrap promises. A harmed
/// disk may have lost any of them.
///
/// - If the node notices the damage, it moves the data aside and starts on an empty disk, or stays
///   down. So fewer than half of the members may be harmed.
/// - An empty disk has a new id, which every handshake shows. Until the members name that id, the
///   node counts as down.
/// - An older copy of a disk counts as down, too: the rollback check finds it because other nodes
///   remember more.
/// - If nothing detects the loss, the cluster has one copy less than it relies on. No promise
///   covers that: the run is *beyond*, and ends.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Atlas {
    harmed: SeatSet,
    /// Harmed disks with damage that the node may be unable to detect.
    undetectable: SeatSet,
    /// Whether a disk lost promised data without being detected.
    is_beyond: bool,
}

impl Atlas {
    /// Whether `fault` may strike `seat`. A majority of each half of the configuration must keep
    /// undamaged disks; `halves` has the voters of each half, and those of them with undamaged
    /// disks.
    ///
    /// Before the bootstrap is complete, no disk and no address may be harmed: the bootstrap needs
    /// every node.
    pub(crate) fn permits(
        self,
        seat: Seat,
        fault: &Fault,
        halves: &[(SeatSet, SeatSet)],
        is_bootstrapped: bool,
    ) -> bool {
        match fault {
            _ if !is_bootstrapped => false,
            Fault::Move { .. } => true,
            _ => {
                let others = SeatSet::only(seat);
                let lives = |(half, whole): &(SeatSet, SeatSet)| {
                    !half.contains(seat) || whole.minus(others).len() >= majority(*half)
                };
                halves.iter().all(lives)
            }
        }
    }

    pub(crate) const fn harm(&mut self, seat: Seat) {
        self.rot(seat, false);
    }

    /// Harms the disk of `seat`. If the damage `is_detectable`, the node must not lose data unnoticed.
    pub(crate) const fn rot(&mut self, seat: Seat, is_detectable: bool) {
        self.harmed = self.harmed.union(SeatSet::only(seat));
        if !is_detectable {
            self.undetectable = self.undetectable.union(SeatSet::only(seat));
        }
    }

    /// Whether the node on `seat` may lose data without noticing it.
    pub(crate) const fn may_lose_unnoticed(self, seat: Seat) -> bool {
        self.undetectable.contains(seat)
    }

    /// The harmed disk of `seat` is no longer in use.
    pub(crate) const fn heal(&mut self, seat: Seat) {
        self.harmed = self.harmed.minus(SeatSet::only(seat));
        self.undetectable = self.undetectable.minus(SeatSet::only(seat));
    }

    /// Whether the disk of `seat` may have lost data.
    pub(crate) const fn is_harmed(self, seat: Seat) -> bool {
        self.harmed.contains(seat)
    }

    /// The members with undamaged disks.
    pub(crate) const fn undamaged(self, members: SeatSet) -> SeatSet {
        members.minus(self.harmed)
    }

    pub(crate) const fn go_beyond(&mut self) {
        self.is_beyond = true;
    }

    pub(crate) const fn is_beyond(self) -> bool {
        self.is_beyond
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_the_members_keeps_undamaged_disks() {
        let members = SeatSet::first(5);
        let rot = Fault::BitRot { target: quorate_sim_engine::Target::Leader, bits: 1 };
        let mut atlas = Atlas::default();
        for seat in [Seat(0), Seat(3)] {
            assert!(atlas.permits(seat, &rot, &[(members, atlas.undamaged(members))], true));
            assert!(
                !atlas.permits(seat, &rot, &[(members, atlas.undamaged(members))], false),
                "no disk may be harmed before the bootstrap"
            );
            atlas.harm(seat);
        }
        assert!(!atlas.permits(Seat(1), &rot, &[(members, atlas.undamaged(members))], true));
        assert!(
            atlas.permits(Seat(3), &rot, &[(members, atlas.undamaged(members))], true),
            "the same disk may be harmed again"
        );
        assert!(
            atlas.permits(Seat(6), &rot, &[(members, atlas.undamaged(members))], true),
            "the disk of a non-member may be harmed"
        );
        assert_eq!(atlas.undamaged(members).len(), 3);
    }
}
