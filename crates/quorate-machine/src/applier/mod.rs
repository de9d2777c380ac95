//! Applies committed entries to the shared state, each once, in order.

mod batch;
pub(crate) mod first_state;
mod lazy_snapshot;
mod snapshot_format;

use bytes::Bytes;
use quorate_core::{
    Applied, ClusterTime, Configuration, Entry, LogId, LogIndex, Payload, RestoreError, Snapshot,
    SnapshotSource, should_diverge,
};
use quorate_dist_state::{
    Command, Found, KeyChange, Limits, LockInfo, Query, Reply, StateMachineOp, Store,
};
use quorate_replication::SnapshotHead;

use self::batch::Mode;
pub(crate) use self::batch::{Batch, FinishedBatch};
pub use self::snapshot_format::StateImage;
use self::snapshot_format::{Decoded, decode};
use crate::state_machine::{NamedStateMachine, Unreadable, named};

/// Slow work that yields a newer state: a snapshot from the leader, or commands for the program's state machine.
#[derive(Debug, Clone)]
pub struct EncodedState(Work);

#[derive(Debug, Clone)]
enum Work {
    /// With the state machine of this program.
    Snapshot(Snapshot, Option<NamedStateMachine>),
    Batch(Box<Batch>),
}

impl EncodedState {
    pub(crate) const fn new(snapshot: Snapshot, own: Option<NamedStateMachine>) -> Self {
        Self(Work::Snapshot(snapshot, own))
    }

    pub(crate) fn of_batch(batch: Batch) -> Self {
        Self(Work::Batch(Box::new(batch)))
    }

    /// Does the work. O(state).
    #[must_use]
    pub fn decode(self) -> DecodedState {
        DecodedState(match self.0 {
            Work::Snapshot(snapshot, own) => {
                let mut applier = Applier::new(Limits::default()).with(own);
                Done::Snapshot(
                    snapshot.last,
                    applier.install(&snapshot).map(|()| Box::new(applier)),
                )
            }
            Work::Batch(batch) => Done::Batch(Box::new(batch.run())),
        })
    }
}

impl PartialEq for EncodedState {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Work::Snapshot(one, _), Work::Snapshot(other, _)) => one == other,
            (Work::Batch(one), Work::Batch(other)) => one.after() == other.after(),
            _ => false,
        }
    }
}

impl Eq for EncodedState {}

/// The result of [`EncodedState::decode`].
#[derive(Debug, Clone)]
pub struct DecodedState(pub(crate) Done);

#[derive(Debug, Clone)]
pub(crate) enum Done {
    /// With the last entry that the state includes.
    Snapshot(LogId, Result<Box<Applier>, Unreadable>),
    Batch(Box<FinishedBatch>),
    /// The result of [`StateImage::encode_lazily`].
    Lazy(Box<(SnapshotSource, SnapshotHead)>),
    /// The state of a cluster that the node is to create.
    First(Box<first_state::FirstState>),
}

impl PartialEq for DecodedState {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Done::Snapshot(last, one), Done::Snapshot(at, other)) => {
                (last, one.is_ok()) == (at, other.is_ok())
            }
            (Done::Batch(one), Done::Batch(other)) => one.after == other.after,
            (Done::Lazy(one), Done::Lazy(other)) => one.1 == other.1,
            (Done::First(one), Done::First(other)) => one == other,
            _ => false,
        }
    }
}

impl Eq for DecodedState {}

/// A state that a newer one has replaced.
#[derive(Debug, Clone)]
pub struct ReplacedState(Box<Applier>);

impl ReplacedState {
    pub(crate) fn new(applier: Applier) -> Self {
        Self(Box::new(applier))
    }
}

impl PartialEq for ReplacedState {
    fn eq(&self, other: &Self) -> bool {
        self.0.applied == other.0.applied
    }
}

impl Eq for ReplacedState {}

/// The shared state, and the last entry applied to it.
///
/// Cheap to clone: clones share their data.
#[derive(Debug, Clone)]
pub struct Applier {
    store: Store,
    /// The state machine of this program.
    own: Option<NamedStateMachine>,
    mode: Mode,
    /// Invariant: the last entry that `store` includes; never falls.
    applied: LogId,
    time: ClusterTime,
    /// The configuration in force at `applied`.
    configuration: Configuration,
    /// The changes of keys by the entry at `applied`, if it raised the revision.
    changes: Option<Vec<KeyChange>>,
}

impl Applier {
    /// An empty state.
    pub fn new(limits: Limits) -> Self {
        Self {
            store: Store::new(limits),
            own: None,
            mode: Mode::Direct,
            applied: LogId::ZERO,
            time: ClusterTime::ZERO,
            configuration: Configuration::default(),
            changes: None,
        }
    }

    /// The same state with the state machine of this program.
    pub fn with(self, own: Option<NamedStateMachine>) -> Self {
        Self { own, ..self }
    }

    /// The state machine of this program.
    pub(crate) const fn own(&self) -> Option<&NamedStateMachine> {
        self.own.as_ref()
    }

    /// The digest of the whole state.
    pub(crate) fn digest(&self) -> u64 {
        let own = self.own.as_ref().filter(|_| self.store.state_machine().is_some());
        self.store.digest() ^ own.map_or(0, |own| own.digest(self.applied))
    }

    /// Takes the changes of keys by the entry that was applied last; `None` if it did not raise the revision.
    pub(crate) const fn take_changes(&mut self) -> Option<Vec<KeyChange>> {
        self.changes.take()
    }

    /// The last entry that the state includes.
    pub const fn applied(&self) -> LogId {
        self.applied
    }

    /// The key-value store.
    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// Applies the next entry. Returns the state machine's answer if the entry holds a readable
    /// command.
    ///
    /// # Errors
    ///
    /// In format 3, if this release or this program cannot read the command. A newer one can, so
    /// skipping the entry would let the states diverge. Nothing was applied; apply no later entry either.
    ///
    /// # Panics
    ///
    /// If an entry is skipped or applied twice: the states would diverge unnoticed.
    pub fn apply(&mut self, entry: &Entry) -> Result<Option<Reply>, Unreadable> {
        assert_eq!(
            entry.id.index,
            self.applied.index.next(),
            "entries are applied one by one, each once"
        );
        self.changes = None;
        let reply = match &entry.payload {
            // `Withheld` entries exist only in logs of witnesses, which apply nothing.
            Payload::Noop | Payload::LeaseEnded | Payload::Compare(_) | Payload::Withheld => None,
            Payload::Configuration(configuration) => {
                self.configuration = configuration.clone();
                None
            }
            Payload::Format3 => {
                self.store.begin_format(3);
                None
            }
            Payload::Format4 => {
                self.store.begin_format(4);
                None
            }
            Payload::Command(bytes) => {
                if should_diverge() {
                    self.store.advance_revision_to(self.store.revision().next());
                }
                match quorate_wire::decode::<Command>(bytes) {
                    Ok(command) => {
                        let at = Applied { id: entry.id, time: entry.time };
                        if let Some(op) = command.op.state_machine_op() {
                            self.check_own(op)?;
                        }
                        let op = command.op.clone();
                        let before = self.store.revision();
                        let ending = self.store.keys_of_ending(&op);
                        let own = &mut self.own;
                        let mode = &mut self.mode;
                        let reply = self.store.apply_with(at, command, &mut |at, op| {
                            let mut run =
                                || own.as_mut().map_or_else(Bytes::new, |own| own.run(at, op));
                            match mode {
                                Mode::Direct => run(),
                                Mode::Preview => Bytes::new(),
                                Mode::Recording(answers) => {
                                    let answer = run();
                                    answers.push_back(answer.clone());
                                    answer
                                }
                                Mode::Replaying(_, answers) => {
                                    answers.pop_front().expect("the batch ran this command")
                                }
                                Mode::Waiting => unreachable!("no entry is applied during a batch"),
                            }
                        });
                        let revision = self.store.revision();
                        if revision != before {
                            let ended =
                                ending.into_iter().filter(|key| self.store.get(key).is_none());
                            let deletion = |key| KeyChange { revision, key, value: None };
                            let mut changes = KeyChange::of(&op, &reply, revision);
                            changes.extend(ended.map(deletion));
                            self.changes = Some(changes);
                        }
                        Some(reply)
                    }
                    Err(error) if self.store.format() >= 3 => {
                        let text = format!(
                            "the command at {} is from a newer release: upgrade this node ({error})",
                            entry.id
                        );
                        return Err(RestoreError(text).into());
                    }
                    // In format 2 every node ignores it alike.
                    Err(_) => None,
                }
            }
        };
        self.applied = entry.id;
        self.time = entry.time;
        if matches!(self.mode, Mode::Replaying(last, _) if last == entry.id) {
            self.mode = Mode::Direct;
        }
        Ok(reply)
    }

    /// Checks that this program could apply the state machine's commands in `entries`.
    pub(crate) fn check_ahead<'a>(
        &self,
        entries: impl Iterator<Item = &'a Entry>,
    ) -> Result<(), Unreadable> {
        for entry in entries.filter(|_| self.store.state_machine().is_some()) {
            if let Payload::Command(bytes) = &entry.payload
                && let Ok(command) = quorate_wire::decode::<Command>(bytes)
                && let Some(op) = command.op.state_machine_op()
            {
                self.check_own(op)?;
            }
        }
        Ok(())
    }

    /// The active version of the state machine; `None` until it has begun.
    pub(crate) fn active_version(&self) -> Option<u32> {
        self.store.state_machine().and(self.own.as_ref()).map(NamedStateMachine::active_version)
    }

    /// Checks that this program can apply `op`.
    fn check_own(&self, op: &StateMachineOp) -> Result<(), Unreadable> {
        let begun = self.store.state_machine();
        let has_effect = match op {
            StateMachineOp::Begin { .. } => begun.is_none(),
            StateMachineOp::Apply { name, .. } => begun.is_some_and(|begun| begun.name() == name),
        };
        if has_effect && matches!(self.mode, Mode::Direct | Mode::Recording(_)) {
            named(self.own.as_ref(), op.name())?.check(op)?;
        }
        Ok(())
    }

    /// The state as it is now, for a snapshot.
    pub fn image(&self) -> StateImage {
        StateImage {
            last: self.applied,
            time: self.time,
            configuration: self.configuration.clone(),
            image: Box::new(self.store.image()),
            image_bytes: usize::try_from(self.store.bytes()).unwrap_or_default(),
            parts: self.store.image_parts(),
            own: self.own.clone(),
        }
    }

    /// Makes the applied state the start of another log, which continues after `last`.
    pub fn begin_anew(
        &mut self,
        last: LogId,
        revision: quorate_dist_state::Revision,
        configuration: Configuration,
    ) {
        self.store.advance_revision_to(revision);
        self.applied = last;
        self.configuration = configuration;
    }

    /// Replaces the state by `snapshot`. O(state).
    ///
    /// # Errors
    ///
    /// The snapshot is damaged, or belongs to another state machine.
    pub fn install(&mut self, snapshot: &Snapshot) -> Result<(), Unreadable> {
        let Decoded { image, parts, state } = decode(snapshot)?;
        let own = match &parts.state_machine {
            Some(record) => Some(named(self.own.as_ref(), record.name())?.restored(&state)?),
            None => None,
        };
        self.store = Store::restore_parts(image, parts).map_err(RestoreError::from)?;
        self.own = own.or_else(|| self.own.take());
        self.applied = snapshot.last;
        self.time = snapshot.time;
        self.configuration = snapshot.configuration.clone();
        Ok(())
    }

    /// A copy of the state with the entries of `tail`, which follow, applied.
    pub(crate) fn ahead<'a>(&self, mut tail: impl Iterator<Item = &'a Entry>) -> Self {
        let mut ahead = Self { mode: Mode::Preview, ..self.clone() };
        // An unreadable command ends the preview.
        let _ = tail.try_for_each(|entry| ahead.apply(entry).map(drop));
        ahead
    }

    pub(crate) fn query(&self, query: &Query) -> Found {
        match query {
            Query::Get { key } => Found::Item(self.store.get(key)),
            Query::Range { prefix, after, limit } => {
                let page = self.store.range(prefix, after.as_deref(), *limit as usize);
                Found::Page { items: page.items, more: page.more }
            }
            Query::Revision => Found::Revision,
            Query::Ticket { name, ticket } => {
                Found::Ticket(self.store.lock_image().state_of(name, *ticket))
            }
            Query::Locks { prefix, after } => self.locks(prefix, after.as_ref()),
        }
    }

    fn locks(&self, prefix: &Bytes, after: Option<&Bytes>) -> Found {
        let mut locks: Vec<LockInfo> = Vec::new();
        let mut bytes = 0;
        for (name, ticket, place) in
            self.store.locks_from(after.map_or(prefix, |after| after.max(prefix)))
        {
            if !name.starts_with(prefix) {
                break;
            }
            if Some(name) == after {
                continue;
            }
            if let Some(lock) = locks.last_mut().filter(|lock| lock.name == name) {
                lock.waiters += 1;
                continue;
            }
            bytes += name.len() + place.owner.len();
            if locks.len() == LOCKS_MAX || (bytes > LOCK_BYTES_MAX && !locks.is_empty()) {
                return Found::Locks { locks, more: true };
            }
            locks.push(LockInfo {
                name: name.clone(),
                owner: place.owner.clone(),
                ticket,
                expires_in_ms: place.until.0.saturating_sub(self.time.0).div_ceil(1_000),
                waiters: 0,
            });
        }
        Found::Locks { locks, more: false }
    }

    /// Whether the state includes everything up to `index`.
    pub(crate) fn reaches(&self, index: LogIndex) -> bool {
        self.applied.index >= index
    }
}

/// The highest number of locks in one answer.
const LOCKS_MAX: usize = 1_000;

/// The size of the names and owners in one answer, in bytes.
const LOCK_BYTES_MAX: usize = 1 << 20;
