//! Takes snapshots of the applied state, and replaces the state by a leader's snapshot.

use quorate_core::{LogIndex, Outbox, Snapshot, buggify, mutant};

use crate::applier::background_work::{DecodedState, Done, EncodedState, ReplacedState};
use crate::effect::Effect;
use crate::event::NodeEvent;
use crate::replica::applied_state::State;
use crate::replica::recent_lock_tickets::RecentTickets;

/// States above this size are encoded, decoded and discarded outside of the node's loop. Up to it this takes 1
/// to 2 ms, which does not delay writes noticeably.
const INLINE_STATE_BYTES_MAX: u64 = 1 << 20;

impl State {
    /// The leader sent a newer state. The driver decodes a large one; until then no entry is applied, because
    /// the log begins after the snapshot.
    pub(crate) fn install(&mut self, snapshot: Snapshot, out: &mut Outbox<Effect>) {
        self.snapshot_at = None;
        let is_large = snapshot.state.len() as u64 > INLINE_STATE_BYTES_MAX;
        let encoded = EncodedState::new(snapshot, self.applier.own().cloned());
        if is_large || buggify("a state is decoded apart") {
            out.push(Effect::Decode(encoded));
        } else {
            self.decoded(encoded.decode(), out);
        }
    }

    /// Replaces the state by a newer one of the leader, or takes back the state machine from a batch.
    pub(crate) fn decoded(&mut self, state: DecodedState, out: &mut Outbox<Effect>) {
        let decoded = match state.0 {
            Done::Snapshot(_, decoded) => decoded.map(|applier| *applier),
            Done::Batch(batch) => {
                self.commands.measured(batch.commands, batch.took);
                if let Err(error) = self.applier.finish_batch(*batch) {
                    self.failure = Some(error);
                }
                return;
            }
            Done::Lazy(_) | Done::First(_) => unreachable!("the log takes it"),
        };
        match decoded {
            Ok(newer)
                if !self.applier.reaches(newer.applied().index)
                    || mutant!("snapshot-goes-back") =>
            {
                self.tickets = RecentTickets::new(newer.applied().index);
                let replaced = std::mem::replace(&mut self.applier, newer);
                if replaced.store().bytes() > INLINE_STATE_BYTES_MAX {
                    out.push(Effect::Discard(ReplacedState::new(replaced)));
                }
                out.push(Effect::Event(NodeEvent::Installed { last: self.applier.applied() }));
                self.release_encoded_snapshot(out);
            }
            // A later snapshot was decoded earlier.
            Ok(_) => {}
            // The snapshot is intact by its checksums, but this release cannot read it. Continuing would
            // apply later entries to an older state.
            Err(error) => self.failure = Some(error),
        }
    }

    /// Called when the state was just decoded. The driver may answer with a lazy snapshot of it, which replaces the
    /// encoded one in the log.
    pub(crate) fn release_encoded_snapshot(&self, out: &mut Outbox<Effect>) {
        let image = self.applier.image();
        if image.is_large() {
            out.push(Effect::Encode(image));
        }
    }

    /// The log wants a snapshot as soon as the state has reached `at`.
    pub(crate) const fn want_snapshot(&mut self, at: LogIndex) {
        self.snapshot_at = Some(at);
    }

    /// The wanted snapshot, as soon as the state has reached its index. The driver encodes the snapshot
    /// of a large state.
    pub(crate) fn take_snapshot(&mut self, out: &mut Outbox<Effect>) -> Option<Snapshot> {
        if !self.applier.is_whole() {
            return None;
        }
        // After an upgrade, no restart should replay the commands of the earlier version.
        let version = self.applier.active_version();
        let previous = std::mem::replace(&mut self.version, version);
        let is_upgraded = previous
            .is_some_and(|before| Some(before) < version && !mutant!("upgrade-without-snapshot"));
        let is_wanted = self.snapshot_at.take_if(|at| self.applier.reaches(*at)).is_some();
        if !is_wanted && !is_upgraded {
            return None;
        }
        let image = self.applier.image();
        // The size of the program's own state is unknown.
        let store = self.applier.store();
        let is_large = store.bytes() > INLINE_STATE_BYTES_MAX || store.state_machine().is_some();
        if is_large || buggify("a state is encoded apart") {
            // Encoding on the loop would silence this node for so long that a follower would campaign.
            out.push(Effect::Encode(image));
            return None;
        }
        image.encode()
    }
}
