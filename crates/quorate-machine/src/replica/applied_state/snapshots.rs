//! Takes snapshots of the applied state, and replaces the state by a leader's snapshot.

use quorate_core::internal::{is_detached, state_bytes_of};
use quorate_core::{LogIndex, LogView as _, Outbox, Snapshot, buggify, mutant};
use quorate_kv::Store;
use quorate_replication::Replicator;
use quorate_replication::internal::awaits_state;

use crate::applier::background_work::{BackgroundWork, Done, ReplacedState, WorkResult};
use crate::applier::disk_task::{DiskTask, StateToLoad};
use crate::applier::lazy_snapshot::{LazySnapshot, is_large};
use crate::applier::snapshot_format::try_encode;
use crate::applier::{Applier, SnapshotError, StateImage};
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
        debug_assert!(snapshot.last.index >= self.installing, "the log installs no older snapshot");
        self.snapshot_at = None;
        self.installing = snapshot.last.index;
        self.journal.restart(state_bytes_of(&snapshot));
        let own = self.applier.own().cloned();
        if is_detached(&snapshot) {
            // The two states together may not fit into memory.
            let replaced = self.applier.unload();
            self.forget_lag();
            let state = StateToLoad { snapshot, own, replaced };
            return out.push(Effect::Disk(DiskTask::Load(Box::new(state))));
        }
        let is_large = snapshot.state.len() as u64 > INLINE_STATE_BYTES_MAX;
        let work = BackgroundWork::new(snapshot, own);
        if is_large || buggify("a state is decoded apart") {
            out.push(Effect::Decode(work));
        } else {
            self.finish_work(work.run(), out);
        }
    }

    /// Replaces the state by a newer one of the leader, or takes back the state machine from a batch.
    pub(crate) fn finish_work(&mut self, result: WorkResult, out: &mut Outbox<Effect>) {
        match result.0 {
            Done::Snapshot(_, Ok(newer)) => self.replace_state(*newer, out),
            // A later snapshot has replaced this one, and perhaps removed its file.
            Done::Snapshot(last, Err(_)) if last.index < self.installing => {}
            // Continuing would apply later entries to an older state.
            Done::Snapshot(_, Err(error)) => self.failure = Some(error),
            Done::Batch(batch) => {
                self.commands.measured(batch.commands, batch.took);
                if let Err(error) = self.applier.finish_batch(*batch) {
                    self.failure = Some(error);
                }
            }
            Done::Damaged => self.found_damage(out),
            Done::Lazy(_) => unreachable!("the log takes it"),
        }
    }

    fn found_damage(&mut self, out: &mut Outbox<Effect>) {
        self.is_damaged = true;
        out.push(Effect::Event(NodeEvent::StateDamaged));
    }

    fn replace_state(&mut self, mut state: Applier, out: &mut Outbox<Effect>) {
        let index = state.applied().index;
        debug_assert!(index <= self.installing, "the log has installed this snapshot");
        // Snapshots may be decoded in any order.
        let is_outdated = if self.applier.is_unloaded() {
            index < self.installing
        } else {
            self.applier.reaches(index) && !mutant!("snapshot-goes-back")
        };
        if !is_outdated {
            self.tickets = RecentTickets::new(index);
            std::mem::swap(&mut self.applier, &mut state);
        }
        if may_be_slow(state.store()) {
            out.push(Effect::Discard(ReplacedState::new(state)));
        }
        if !is_outdated {
            out.push(Effect::Event(NodeEvent::Installed { last: self.applier.applied() }));
        }
    }

    /// The log wants a snapshot as soon as the state has reached `at`.
    pub(crate) const fn want_snapshot(&mut self, at: LogIndex) {
        self.snapshot_at = Some(at);
    }

    /// Whether a snapshot would make the journal much shorter.
    pub(crate) fn has_long_journal(&self) -> bool {
        self.journal.wants_snapshot(self.applier.store())
    }

    pub(crate) fn journal_bytes_max(&self) -> u64 {
        self.journal.bytes_max(self.applier.store())
    }

    /// Lets the next snapshot go to the disk in any case.
    pub(crate) const fn store_next_snapshot(&mut self) {
        self.must_store = true;
    }

    /// The wanted snapshot, as soon as the state has reached its index. The driver encodes the snapshot
    /// of a large state.
    pub(crate) fn take_snapshot(
        &mut self,
        replicator: &Replicator,
        out: &mut Outbox<Effect>,
    ) -> Option<Snapshot> {
        if !self.applier.is_whole() {
            return None;
        }
        // After an upgrade, no restart should replay the commands of the earlier version.
        let version = self.applier.active_version();
        let previous = std::mem::replace(&mut self.version, version);
        let is_upgraded = previous
            .is_some_and(|before| Some(before) < version && !mutant!("upgrade-without-snapshot"));
        let is_wanted = self.snapshot_at.take_if(|at| self.applier.reaches(*at)).is_some();
        let has_shrunk = self.streams && self.journal.has_shrunk(self.applier.store());
        if !is_wanted && !is_upgraded && !has_shrunk {
            return None;
        }
        let applied = self.applier.applied().index;
        debug_assert!(
            applied <= replicator.log().commit(),
            "a snapshot has only committed entries"
        );
        let must_store = std::mem::take(&mut self.must_store) || is_upgraded || has_shrunk;
        let mut image = self.applier.image();
        let store = self.applier.store();
        if self.streams && is_large(&image) {
            image.is_for_journal = must_store || self.has_long_journal();
            image.is_for_followers = awaits_state(replicator);
            return self.take_large_snapshot(image, out);
        }
        self.journal.restart(store.bytes());
        if may_be_slow(store) || buggify("a state is encoded apart") {
            // Encoding on the loop would silence this node for so long that a follower would campaign.
            out.push(Effect::Encode(image));
            return None;
        }
        let encoded = try_encode(image);
        if let Err(SnapshotError::Damaged) = encoded {
            self.found_damage(out);
        }
        encoded.ok()
    }

    /// The log needs only a detached snapshot to free its entries. The state is encoded only if the journal or a follower
    /// needs it, because overwritten values stay in memory until then.
    fn take_large_snapshot(
        &mut self,
        image: StateImage,
        out: &mut Outbox<Effect>,
    ) -> Option<Snapshot> {
        // Followers will need the entries after the image, so the log must not drop them meanwhile.
        let detached = (!image.is_for_followers).then(|| image.detached());
        if image.is_for_journal {
            self.journal.restart(self.applier.store().bytes());
        }
        if image.is_for_journal || image.is_for_followers {
            out.push(Effect::Encode(image));
        }
        detached
    }

    /// Passes `snapshot` on to the journal, if it was taken for that.
    pub(crate) fn store(&mut self, snapshot: &LazySnapshot, out: &mut Outbox<Effect>) {
        if snapshot.is_for_journal {
            self.journal.measured(snapshot.source.state_len() as u64, snapshot.other_bytes);
            out.push(Effect::Disk(DiskTask::Store(snapshot.source.clone())));
        }
    }
}

/// Whether encoding or dropping a state could stall the node's loop. The size of the program's own state is unknown.
fn may_be_slow(store: &Store) -> bool {
    store.bytes() > INLINE_STATE_BYTES_MAX || store.state_machine().is_some()
}
