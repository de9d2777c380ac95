//! [`Applier`]: applies committed entries to the shared state, each exactly once and in order.
//!
//! The other modules encode and decode the snapshots of that state, and package the work that is too
//! slow for the node's loop.
//!
//! The replicated state must never depend on `buggify`, or replicas would diverge in simulations.

pub(crate) mod background_work;
mod batch;
pub(crate) mod disk_task;
pub(crate) mod first_state;
pub(crate) mod journal_size;
pub(crate) mod lazy_snapshot;
pub(crate) mod loaded_state;
pub(crate) mod snapshot_format;
pub(crate) mod split_snapshot;

use bytes::Bytes;
use quorate_core::internal::limit;
use quorate_core::{
    Applied, ClusterTime, Configuration, Entry, LogId, LogIndex, Payload, RestoreError, Snapshot,
    Term, should_diverge,
};
use quorate_kv::internal::all_changes;
use quorate_kv::internal::{ImageItems, flip_a_byte, replace_items, take_items};
use quorate_kv::{Command, KeyChange, Limits, Op, Reply, StateMachineOp, Store};

pub(crate) use self::batch::Batch;
use self::batch::Mode;
use self::snapshot_format::{Decoded, decode};
pub use self::snapshot_format::{SnapshotError, StateImage};
use self::split_snapshot::SplitSnapshot;
use crate::state_machine::{NamedStateMachine, Prepared, Unreadable, named};

/// The shared state, and the last entry applied to it.
///
/// Cheap to clone: clones share their data.
#[derive(Debug, Clone)]
pub struct Applier {
    store: Store,
    /// The state machine of this program.
    own: Option<NamedStateMachine>,
    mode: Mode,
    /// Invariant: the last entry that `store` includes; it never decreases.
    applied: LogId,
    time: ClusterTime,
    /// The configuration in force at `applied`.
    configuration: Configuration,
    /// The key changes that the entry at `applied` made, if it raised the revision.
    changes: Option<Vec<KeyChange>>,
    /// The term of the last [`Op::ExpireKeys`], unless that is part of the snapshot.
    expiry_term: Option<Term>,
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
            expiry_term: None,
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

    /// The state machine of this program, once it is activated.
    fn active_own(&self) -> Option<&NamedStateMachine> {
        self.store.state_machine()?;
        self.own.as_ref()
    }

    /// The digest of the whole state.
    pub(crate) fn digest(&self) -> u64 {
        self.store.digest() ^ self.active_own().map_or(0, |own| own.digest(self.applied))
    }

    /// Takes the key changes that the last applied entry made; `None` if it did not raise the revision.
    pub(crate) const fn take_changes(&mut self) -> Option<Vec<KeyChange>> {
        self.changes.take()
    }

    /// The last entry that the state includes.
    pub const fn applied(&self) -> LogId {
        self.applied
    }

    /// The time of the last entry that the state includes.
    pub(crate) const fn time(&self) -> ClusterTime {
        self.time
    }

    pub(crate) const fn expiry_term(&self) -> Option<Term> {
        self.expiry_term
    }

    /// When the first key expires; `None` if no key has a TTL.
    pub(crate) fn earliest_deadline(&self) -> Option<ClusterTime> {
        self.store.key_deadlines()?.earliest()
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
        debug_assert!(entry.id.term >= self.applied.term, "terms never decrease in a log");
        debug_assert!(entry.time >= self.time, "the cluster's time never goes back");
        debug_assert!(
            !self.waits_for_batch() && !self.is_unloaded(),
            "a part of the state is away"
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
            Payload::Command(bytes) => self.apply_command(entry, bytes)?,
        };
        self.applied = entry.id;
        self.time = entry.time;
        if let Mode::Replaying(last, answers) = &self.mode
            && *last == entry.id
        {
            debug_assert!(answers.is_empty(), "a batch and its replay run the same commands");
            self.mode = Mode::Direct;
        }
        Ok(reply)
    }

    /// Applies the command `bytes` of `entry`, and records the keys that it changed.
    fn apply_command(&mut self, entry: &Entry, bytes: &[u8]) -> Result<Option<Reply>, Unreadable> {
        if should_diverge() {
            self.simulate_faulty_memory();
        }
        let command = match quorate_wire::decode::<Command>(bytes) {
            Ok(command) => command,
            // Stored logs of format 2 must replay without this rule: they skip such a command.
            Err(error) if self.store.format() >= 3 => {
                let text = format!(
                    "the command at {} is from a newer release: upgrade this node ({error})",
                    entry.id
                );
                return Err(RestoreError(text).into());
            }
            // In format 2, every node ignores an unreadable command.
            Err(_) => return Ok(None),
        };
        let mut prepared = match command.op.state_machine_op() {
            Some(op) => self.prepare_own(op)?,
            None => None,
        };

        let at = Applied { id: entry.id, time: entry.time };
        let op = command.op.clone();
        let before = self.store.revision();
        let session_keys = self.store.keys_of_ending(&op);
        let own = &mut self.own;
        let mode = &mut self.mode;
        let reply = self.store.apply_with(at, command, &mut |at, _| {
            mode.answer(|| {
                let (own, op) =
                    own.as_mut().zip(prepared.take()).expect("the operation is prepared");
                own.run(at, op)
            })
        });

        if matches!(op, Op::ExpireKeys { .. }) {
            self.expiry_term = Some(entry.id.term);
        }
        let revision = self.store.revision();
        debug_assert!(revision >= before, "the revision never decreases");
        if revision != before {
            self.changes = Some(all_changes(&self.store, &op, &reply, session_keys));
        }
        Ok(Some(reply))
    }

    fn simulate_faulty_memory(&mut self) {
        if limit("flipped-values", false, true) {
            flip_a_byte(&mut self.store);
        } else {
            self.store.advance_revision_to(self.store.revision().next());
        }
    }

    /// Checks that this program could apply the state machine's commands in `entries`.
    pub(crate) fn check_ahead<'a>(
        &self,
        entries: impl Iterator<Item = &'a Entry>,
    ) -> Result<(), Unreadable> {
        if self.store.state_machine().is_none() {
            return Ok(());
        }
        for entry in entries {
            if let Payload::Command(bytes) = &entry.payload
                && let Ok(command) = quorate_wire::decode::<Command>(bytes)
                && let Some(op) = command.op.state_machine_op()
            {
                self.prepare_own(op)?;
            }
        }
        Ok(())
    }

    /// The active version of the state machine; `None` until it is activated.
    pub(crate) fn active_version(&self) -> Option<u32> {
        self.active_own().map(NamedStateMachine::active_version)
    }

    /// Reads `op` if the state machine may have to run it. Fails if this program cannot.
    fn prepare_own(&self, op: &StateMachineOp) -> Result<Option<Prepared>, Unreadable> {
        let begun = self.store.state_machine();
        let has_effect = match op {
            StateMachineOp::Begin { .. } => begun.is_none(),
            StateMachineOp::Apply { name, .. } => begun.is_some_and(|begun| begun.name() == name),
        };
        if !has_effect || !matches!(self.mode, Mode::Direct | Mode::Recording(_)) {
            return Ok(None);
        }
        Ok(Some(named(self.own.as_ref(), op.name())?.prepare(op)?))
    }

    /// The state as it is now, for a snapshot.
    pub fn image(&self) -> StateImage {
        debug_assert!(
            self.is_whole(),
            "a snapshot has the keys and the state machine of one entry"
        );
        StateImage {
            last: self.applied,
            time: self.time,
            configuration: self.configuration.clone(),
            image: Box::new(self.store.image()),
            image_bytes: usize::try_from(self.store.bytes()).unwrap_or_default(),
            parts: self.store.image_parts(),
            deadlines: self.store.key_deadlines().cloned().map(Box::new),
            own: self.own.clone(),
            is_for_journal: true,
            is_for_followers: true,
        }
    }

    /// Makes the applied state the start of another log, which continues after `last`.
    pub fn reset(
        &mut self,
        last: LogId,
        revision: quorate_kv::Revision,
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
        self.install_split(snapshot.clone().into())
    }

    /// The state `store` after the entry `last`, at the time zero.
    #[must_use]
    pub fn of(store: Store, last: LogId, configuration: Configuration) -> Self {
        Self { store, applied: last, configuration, ..Self::new(Limits::default()) }
    }

    /// Like [`install`](Self::install), with the same errors.
    pub fn install_split(&mut self, snapshot: SplitSnapshot) -> Result<(), Unreadable> {
        let SplitSnapshot { items, rest: snapshot } = snapshot;
        debug_assert!(self.is_whole(), "a snapshot is installed in a state that is at rest");
        let (store, state) = restore_store(&snapshot, items)?;
        let own = match store.state_machine() {
            Some(record) => Some(named(self.own.as_ref(), record.name())?.restored(&state)?),
            None => None,
        };
        self.store = store;
        self.expiry_term = None;
        self.own = own.or_else(|| self.own.take());
        self.applied = snapshot.last;
        self.time = snapshot.time;
        self.configuration = snapshot.configuration;
        Ok(())
    }

    /// Gives up the keys, because a snapshot is about to replace the state. Nothing can be applied until then.
    pub(crate) fn unload(&mut self) -> ImageItems {
        self.mode = Mode::Unloaded;
        take_items(&mut self.store)
    }

    /// A preview of the state after `tail`, which must be the next entries.
    pub(crate) fn ahead<'a>(&self, tail: impl Iterator<Item = &'a Entry>) -> Self {
        let mut ahead = Self { mode: Mode::Preview, ..self.clone() };
        for entry in tail {
            // An unreadable command ends the preview.
            if ahead.apply(entry).is_err() {
                break;
            }
        }
        ahead
    }

    /// Whether the state includes everything up to `index`.
    pub(crate) fn reaches(&self, index: LogIndex) -> bool {
        self.applied.index >= index
    }
}

/// The store of `snapshot`, which any program can read, even if it lacks the state machine.
///
/// # Errors
///
/// If the snapshot is damaged, or of a newer release.
pub fn store_of(SplitSnapshot { items, rest }: SplitSnapshot) -> Result<Store, Unreadable> {
    restore_store(&rest, items).map(|(store, _)| store)
}

/// Also returns the encoded state of the state machine.
fn restore_store(snapshot: &Snapshot, items: ImageItems) -> Result<(Store, Bytes), Unreadable> {
    let Decoded { mut image, parts, deadlines, state } = decode(snapshot)?;
    if !items.is_empty() {
        replace_items(&mut image, items);
    }
    Ok((Store::restore(image, parts, deadlines).map_err(RestoreError::from)?, state))
}
