//! Passes snapshots between the log, the state and the driver.

use quorate_core::internal::{SnapshotSource, is_detached, large_state_bytes};
use quorate_core::{Instant, LogId, LogIndex, LogView as _, Outbox, Snapshot};
use quorate_replication as replication;
use quorate_replication::internal::{
    bootstrap_at, freeze_log, limit_catch_up, pass_on_snapshots_above, replicator_mut, send_lazily,
    set_loading, take_pieces,
};

use crate::applier::background_work::{Done, WorkResult};
use crate::applier::disk_task::DiskTask;
use crate::applier::lazy_snapshot::LazySnapshot;
use crate::effect::Effect;
use crate::event::NodeEvent;
use crate::replica::raft::RaftReplica;

impl RaftReplica {
    pub(crate) fn stream_large_states(&mut self) {
        self.state.stream_large_states();
        pass_on_snapshots_above(replicator_mut(&mut self.consensus), large_state_bytes());
    }

    pub(crate) fn freeze_log(&mut self) {
        freeze_log(replicator_mut(&mut self.consensus));
    }

    pub(crate) fn limit_catch_up(&mut self, bytes: u64) {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        limit_catch_up(replicator_mut(&mut self.consensus), bytes);
    }

    /// The log wants a snapshot as soon as the state has reached `at`.
    pub(crate) fn snapshot_wanted(&mut self, now: Instant, at: LogIndex, out: &mut Outbox<Effect>) {
        if !self.is_witness() {
            self.state.want_snapshot(at);
            // The state may have passed `at` already.
            return self.take_snapshot(now, out);
        }
        let no_state = Snapshot::no_state(self.log().format());
        if let Some(snapshot) = self.log().snapshot_of(self.log().commit(), no_state) {
            self.replicate(now, replication::Input::Snapshotted(snapshot));
        }
    }

    pub(crate) const fn store_next_snapshot(&mut self) {
        self.state.store_next_snapshot();
    }

    /// Takes the wanted snapshot as soon as the state has reached its index.
    pub(crate) fn take_snapshot(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        let replicator = self.consensus.replicator();
        if !replicator.has_diverged()
            && let Some(snapshot) = self.state.take_snapshot(replicator, out)
        {
            self.encoded(now, snapshot, out);
        }
    }

    /// Replaces the log up to `snapshot`, unless the state has diverged.
    pub(crate) fn encoded(&mut self, now: Instant, snapshot: Snapshot, out: &mut Outbox<Effect>) {
        self.compact(out, |raft| raft.replicate(now, replication::Input::Snapshotted(snapshot)));
    }

    /// Passes `snapshot` to the journal and to the followers that wait for it, unless the state has diverged.
    fn encoded_lazily(&mut self, snapshot: &LazySnapshot, out: &mut Outbox<Effect>) {
        if !self.replicator().has_diverged() {
            self.state.store(snapshot, out);
        }
        if let Some(head) = &snapshot.head {
            let source = &snapshot.source;
            self.compact(out, |raft| {
                send_lazily(replicator_mut(&mut raft.consensus), source, head);
            });
        }
    }

    fn compact(&mut self, out: &mut Outbox<Effect>, compact: impl FnOnce(&mut Self)) {
        if self.replicator().has_diverged() {
            return;
        }
        let before = self.log().snapshot_index();
        compact(self);
        // A newer snapshot of the leader may have been installed meanwhile.
        let index = self.log().snapshot_index();
        if index > before {
            out.push(Effect::Event(NodeEvent::Compacted { index }));
        }
    }

    /// Passes the pieces of a large snapshot to the driver. Call it before the records of the same step go out.
    pub(crate) fn write_pieces(&mut self, out: &mut Outbox<Effect>) {
        for piece in take_pieces(replicator_mut(&mut self.consensus)) {
            if !self.disk_trust.is_abandoned() {
                out.push(Effect::Disk(DiskTask::Receive(piece)));
            }
        }
    }

    /// Creates a cluster of this node alone, whose log begins with `snapshot`.
    pub(crate) fn bootstrap_at(
        &mut self,
        now: Instant,
        source: SnapshotSource,
        out: &mut Outbox<Effect>,
    ) {
        if !source.is_lazy() {
            bootstrap_at(&mut self.consensus, now, source.encode());
        } else if self.log().tip() == LogId::ZERO {
            bootstrap_at(&mut self.consensus, now, source.detached());
            out.push(Effect::Disk(DiskTask::ReceiveWhole(source)));
        }
    }

    /// Replaces the state by a snapshot of the leader.
    pub(crate) fn install(&mut self, snapshot: Snapshot, out: &mut Outbox<Effect>) {
        // A witness has no state to replace, and an abandoned disk has no file to load it from.
        let has_no_file = is_detached(&snapshot) && self.disk_trust.is_abandoned();
        if !self.is_witness() && !has_no_file {
            self.state.install(snapshot, out);
            self.note_loading();
        }
    }

    /// The driver has finished slow work.
    pub(crate) fn finish_work(&mut self, state: WorkResult, out: &mut Outbox<Effect>) {
        match state.0 {
            Done::Lazy(snapshot) => self.encoded_lazily(&snapshot, out),
            Done::Snapshot(..) | Done::Batch(_) | Done::Damaged => {
                self.state.finish_work(state, out);
            }
        }
        self.note_loading();
    }

    const fn note_loading(&mut self) {
        let is_loading = self.applier().is_unloaded();
        set_loading(replicator_mut(&mut self.consensus), is_loading);
    }
}
