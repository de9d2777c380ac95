//! Checks of diverged state. X20: the replicas detect a state that does not follow from the log.
//! X21: equal states have equal snapshots.

use std::collections::BTreeMap;

use quorate_core::{LogId, LogIndex, Payload, StateDigest};
use quorate_replication::internal::doubts_state;
use quorate_sim_engine::{Seat, SeatSet, Violation};

use super::Checks;
use crate::node::program::NodeProgram;

/// Nodes with a corrupted state, and the state digests in the log.
#[derive(Debug, Default)]
pub(super) struct States {
    /// Nodes with a state that a fault corrupted in memory.
    diverging: SeatSet,
    /// Nodes that have installed the snapshot of another node in their current step.
    installing: SeatSet,
    /// The index since which the state of each node is known to differ.
    diverged_at: BTreeMap<Seat, LogIndex>,
    /// The state digest in each committed entry that has one, by the index of the entry.
    logged_digests: BTreeMap<LogIndex, StateDigest>,
    /// The digest of each snapshot, by its last entry, and the first node that had it.
    snapshots: BTreeMap<LogId, (u64, Seat)>,
}

impl States {
    /// The node on `seat` has loaded its state from its disk or from the snapshot of another node. It can
    /// compare this state only with digests that it applies from now on.
    pub(super) fn loaded(&mut self, seat: Seat) {
        self.diverged_at.remove(&seat);
    }

    pub(super) fn installed(&mut self, seat: Seat) {
        self.loaded(seat);
        self.installing = self.installing.with(seat);
    }
}

impl Checks {
    /// A fault corrupts the state of `seat` in memory.
    pub(crate) const fn expect_divergence(&mut self, seat: Seat) {
        self.states.diverging = self.states.diverging.with(seat);
    }

    /// Whether clients may have received wrong answers from a node with a corrupted state.
    pub(crate) const fn may_have_diverged(&self) -> bool {
        !self.states.diverging.is_empty()
    }

    /// X20: if the committed entry `id` has a state digest, that digest is right.
    pub(super) fn check_logged_digest(
        &mut self,
        program: &NodeProgram,
        id: LogId,
    ) -> Result<(), Violation> {
        let entry = program.machine.log().entry(id.index);
        let Some(Payload::Compare(Some(logged))) = entry.map(|entry| &entry.payload) else {
            return Ok(());
        };
        self.count("X20");
        self.states.logged_digests.insert(id.index, *logged);
        if self.log.digest(logged.index).is_some_and(|digest| digest != logged.digest) {
            let message = format!("{id} has a wrong digest of the state at {}", logged.index);
            return Err(Violation::new("X20", message));
        }
        Ok(())
    }

    /// X20: a node calls its state damaged only after a fault.
    pub(super) fn check_found_damage(
        &self,
        seat: Seat,
        mark: &mut impl FnMut(&'static str),
    ) -> Result<(), Violation> {
        mark("a flipped byte was detected");
        if self.states.diverging.contains(seat) {
            return Ok(());
        }
        Err(Violation::new(
            "X20",
            format!("{seat} found its state damaged, which no fault has harmed"),
        ))
    }

    /// X21: two snapshots up to the same entry are equal byte for byte, so that a transfer can
    /// continue from another node.
    pub(super) fn check_snapshot_digest(
        &mut self,
        seat: Seat,
        last: LogId,
        digest: u64,
    ) -> Result<(), Violation> {
        let (first, other) = *self.states.snapshots.entry(last).or_insert((digest, seat));
        if first == digest || self.may_have_diverged() {
            return Ok(());
        }
        let message = format!("the snapshots of {seat} and {other} up to {last} differ");
        Err(Violation::new("X21", message))
    }

    /// Handles the result of comparing the state of `seat` with the reference copy.
    pub(super) fn check_divergence(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        compared: Result<(), Violation>,
        mark: &mut impl FnMut(&'static str),
    ) -> Result<(), Violation> {
        let states = &mut self.states;
        let has_installed = std::mem::take(&mut states.installing).contains(seat);
        let violation = match compared {
            Ok(()) => {
                states.diverged_at.remove(&seat);
                return Ok(());
            }
            Err(violation) if violation.invariant != "K5" || states.diverging.is_empty() => {
                return Err(violation);
            }
            Err(violation) => violation,
        };
        let has_other_source = states.diverging != SeatSet::only(seat);
        if (has_installed && has_other_source) || !states.diverging.contains(seat) {
            // The node restored a snapshot of a corrupted state before any node could detect that.
            mark("a diverged state was copied");
            self.atlas.go_beyond();
            return Ok(());
        }
        let applied = program.machine.applied().index;
        let since = *states.diverged_at.entry(seat).or_insert(applied);
        let is_logged =
            states.logged_digests.range(..=applied).any(|(_, logged)| logged.index > since);
        match (is_logged, program.machine.has_diverged()) {
            // A digest from before the node's start only puts its state in doubt.
            (true, false) if !doubts_state(program.machine.replicator()) => {
                let message =
                    format!("{seat} did not detect its diverged state: {}", violation.message);
                Err(Violation::new("X20", message))
            }
            (_, true) => {
                mark("a diverged state was detected");
                Ok(())
            }
            (_, false) => Ok(()),
        }
    }
}
