//! [`State`]: applies committed entries at a pace that keeps the node's loop responsive, and takes and installs
//! snapshots.

mod snapshots;

use std::time::Duration;

use quorate_core::{
    ClusterTime, Entry, Instant, LogIndex, LogView as _, Outbox, Payload, RunningClock, mutant,
};
use quorate_kv::{Answer, Failure, KeyChange, Query, Reply};
use quorate_replication::Log;

use crate::applier::background_work::BackgroundWork;
use crate::applier::journal_size::JournalSize;
use crate::applier::loaded_state::LoadedState;
use crate::applier::{Applier, Batch};
use crate::effect::Effect;
use crate::replica::apply_lag::ApplyLag;
use crate::replica::command_window::CommandWindow;
use crate::replica::finding::Finding;
use crate::replica::recent_lock_tickets::RecentTickets;
use crate::state_machine::Unreadable;

/// How many unapplied entries a read may include. It blocks all other requests.
const DIRTY_MAX: u64 = 4_096;

/// Entries of this size in total, in bytes, are applied in one turn of the node's loop, which takes up to 20 ms.
const APPLIED_AT_ONCE_MAX: usize = 1 << 20;

/// The applied state, and the progress of applying entries to it.
#[derive(Debug)]
pub(crate) struct State {
    applier: Applier,
    /// The index at which the next snapshot is taken.
    snapshot_at: Option<LogIndex>,
    /// Whether the next snapshot goes to the disk, however small the journal is.
    must_store: bool,
    journal: JournalSize,
    /// Whether the driver carries out [`DiskTask`](crate::applier::disk_task::DiskTask)s.
    streams: bool,
    /// The last entry of the newest snapshot that a leader has sent.
    installing: LogIndex,
    /// Why no further entry can be applied.
    failure: Option<Unreadable>,
    /// Whether the state in memory was found not to match its digest.
    is_damaged: bool,
    /// When entries were applied last, and how many bytes of them at that moment.
    applied: (Instant, usize),
    /// When the rest of the committed entries is applied.
    resume_at: Option<Instant>,
    tickets: RecentTickets,
    /// Whether the driver runs the commands of the state machine, in batches.
    uses_batches: bool,
    /// The version of the state machine at the last check for a snapshot.
    version: Option<u32>,
    /// The batch for the driver.
    batch: Option<Batch>,
    /// When an entry of a batch was last applied here.
    replayed_at: Option<Instant>,
    /// On a stopping node, the last entry for which it starts a batch.
    last_to_run: Option<LogIndex>,
    lag: ApplyLag,
    commands: CommandWindow,
}

impl State {
    pub(crate) fn new(LoadedState { applier, journal, version }: LoadedState) -> Self {
        Self {
            version,
            tickets: RecentTickets::new(applier.applied().index),
            applier,
            snapshot_at: None,
            must_store: false,
            journal,
            streams: false,
            installing: LogIndex::ZERO,
            failure: None,
            is_damaged: false,
            applied: (Instant::ZERO, 0),
            resume_at: None,
            uses_batches: false,
            batch: None,
            replayed_at: None,
            last_to_run: None,
            lag: ApplyLag::default(),
            commands: CommandWindow::new(),
        }
    }

    pub(crate) const fn use_batches(&mut self) {
        self.uses_batches = true;
    }

    pub(crate) const fn stream_large_states(&mut self) {
        self.streams = true;
    }

    /// Whether a state machine runs outside of the node's loop, so that it can fall behind.
    pub(crate) const fn runs_batches(&self) -> bool {
        self.uses_batches && self.applier.store().state_machine().is_some()
    }

    /// Whether the state machine of this stopping node still has work to do.
    pub(crate) fn is_finishing(&self) -> bool {
        let has_more = self.last_to_run.is_some_and(|last| !self.applier.reaches(last));
        let is_busy = !self.applier.is_whole() || (self.runs_batches() && has_more);
        is_busy && !self.applier.is_unloaded()
    }

    /// Starts no batch after `last`, so that the state machine is at rest for the snapshot at shutdown.
    pub(crate) fn stop_after(&mut self, last: LogIndex) {
        self.last_to_run.get_or_insert(last);
    }

    pub(crate) const fn lag(&self) -> &ApplyLag {
        &self.lag
    }

    pub(crate) const fn commands(&self) -> &CommandWindow {
        &self.commands
    }

    /// This leader has appended a command of the state machine at `index`.
    pub(crate) fn command_proposed(&mut self, now: Instant, index: LogIndex) {
        if self.runs_batches() {
            self.commands.proposed(now, index);
        }
    }

    /// This node was elected. The commands that it proposed in an earlier term may have been truncated.
    pub(crate) fn elected(&mut self) {
        self.commands = CommandWindow::new();
    }

    pub(crate) fn report_overload(&mut self, now: Instant) {
        self.lag.report(now);
    }

    /// Measures how far the state machine is behind `log`.
    pub(crate) fn measure_lag(&mut self, now: Instant, clock: &RunningClock, log: &Log) {
        if self.runs_batches() && !self.applier.is_unloaded() {
            let applied = self.applier.applied().index;
            self.lag.measure(now, clock, applied, self.applier.waits_for_batch(), log);
            self.commands.applied(applied);
        }
    }

    /// This node applies nothing more, so it has no lag to measure.
    pub(crate) fn forget_lag(&mut self) {
        self.lag = ApplyLag::default();
    }

    /// Passes a new batch to the driver.
    pub(crate) fn send_batch(&mut self, out: &mut Outbox<Effect>) {
        if let Some(batch) = self.batch.take() {
            out.push(Effect::Decode(BackgroundWork::of_batch(batch)));
        }
    }

    pub(crate) const fn recent_tickets(&self) -> &RecentTickets {
        &self.tickets
    }

    pub(crate) const fn applier(&self) -> &Applier {
        &self.applier
    }

    /// The error after which this node must not continue.
    pub(crate) const fn failure(&self) -> Option<&Unreadable> {
        self.failure.as_ref()
    }

    pub(crate) const fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    /// When to apply more entries.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.resume_at
    }

    /// Whether more entries can be applied now, after [`apply_next`](Self::apply_next) had stopped early.
    pub(crate) fn resume_applying(&mut self, now: Instant) -> bool {
        let is_due = self.resume_at.take_if(|at| *at <= now).is_some();
        if is_due {
            self.applied = (now, 0);
        }
        is_due
    }

    /// Applies the next committed entry of `log`. Returns it with the answer of the state. Stops after
    /// [`APPLIED_AT_ONCE_MAX`]: while a snapshot was decoded, many entries may have arrived.
    pub(crate) fn apply_next(&mut self, now: Instant, log: &Log) -> Option<(Entry, Option<Reply>)> {
        let end = if mutant!("apply-uncommitted") { log.tip().index } else { log.commit() };
        if self.applier.reaches(end) || self.failure.is_some() || self.applier.waits_for_batch() {
            return None;
        }
        // An entry before the start of the log is part of a snapshot that is being installed.
        let entry = log.entry(self.applier.applied().index.next())?.clone();
        let (at, bytes) = self.applied;
        let bytes = if at == now { bytes } else { 0 };
        let starts_batch = self.uses_batches && self.applier.runs_own(&entry);
        if starts_batch && self.last_to_run.is_some_and(|last| entry.id.index > last) {
            return None;
        }
        // Readers see the state machine at the end of a turn, so it stays that long between two batches.
        let batch_must_wait = starts_batch && self.replayed_at == Some(now);
        if bytes >= APPLIED_AT_ONCE_MAX || batch_must_wait {
            self.resume_at = Some(now + Duration::from_nanos(1));
            return None;
        }
        if starts_batch {
            let mut bytes = 0;
            let entries = log.entries(entry.id.index..=end).take_while(|entry| {
                let has_room = bytes < APPLIED_AT_ONCE_MAX;
                bytes += entry.size_bytes();
                has_room && matches!(entry.payload, Payload::Command(_))
            });
            self.batch = Some(self.applier.start_batch(entries.cloned().collect()));
            return None;
        }
        if !self.applier.is_whole() {
            self.replayed_at = Some(now);
        }
        self.applied = (now, bytes + entry.size_bytes());
        self.journal.add(&entry, self.applier.store());
        match self.applier.apply(&entry) {
            Ok(reply) => {
                if reply.is_some() {
                    self.tickets.add(entry.id.index, self.applier.store().changed_tickets());
                }
                Some((entry, reply))
            }
            Err(error) => {
                self.failure = Some(error);
                None
            }
        }
    }

    /// Takes the key changes that the last applied entry made.
    pub(crate) const fn take_changes(&mut self) -> Option<Vec<KeyChange>> {
        self.applier.take_changes()
    }

    /// The answer to `query`.
    pub(crate) fn find(&self, query: &Query, now: ClusterTime) -> Finding {
        if self.applier.is_unloaded() {
            return Answer::Failed(Failure::Behind).into();
        }
        let store = self.applier.store();
        Finding::of(store, query, now, store.revision())
    }

    /// The answer to `query` after all entries in `log`, also those that are not committed.
    pub(crate) fn find_ahead(&self, query: &Query, log: &Log, now: ClusterTime) -> Finding {
        let applied = self.applier.applied().index;
        let tip = log.tip().index;
        if applied < log.first_index().previous() {
            return Answer::Failed(Failure::Behind).into();
        }
        if tip.0 - applied.0 > DIRTY_MAX {
            return Answer::Failed(Failure::Overloaded).into();
        }
        let ahead = self.applier.ahead(log.entries(applied.next()..=tip));
        // Report the revision of the committed state, which is never rolled back, so that clients can
        // use it for session reads.
        let revision = self.applier.store().revision();
        Finding::of(ahead.store(), query, now, revision)
    }
}
