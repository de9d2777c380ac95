//! A reference copy of the key-value store. It applies every committed entry without snapshots or
//! restarts, and checks the effect of each command.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Applied, ClusterTime, Entry, LogId, LogIndex, Payload, Term};
use quorate_kv::{
    Command, CommandOutcome, Expected, Item, KeyChange, Limits, Op, Reply, SessionId,
    StateMachineOp, Store, Tag,
};
use quorate_sim_engine::Violation;

use super::locks::AppliedLocks;
use super::past_keys::PastKeys;

/// The id of a violated invariant, and what the command did wrong.
pub(super) type Breach = (&'static str, &'static str);

/// The reference copy, and its digest after each committed entry.
#[derive(Debug)]
pub(super) struct ReferenceStore {
    store: Store,
    past_keys: PastKeys,
    /// The digest of the state at each index, from 1.
    digests: Vec<u64>,
    /// Entries from the logs that are not applied here yet.
    waiting: BTreeMap<LogId, Entry>,
    /// Tagged commands that were applied.
    acted: BTreeSet<(SessionId, u64)>,
    /// Rolled-back commands that were submitted again and applied.
    resubmitted: BTreeSet<LogId>,
    /// The newest session.
    newest: Option<SessionId>,
    locks: AppliedLocks,
    /// How many commands the program's state machine has run.
    counted: u64,
    /// The term and the time of each applied entry.
    times: Vec<(Term, ClusterTime)>,
}

impl ReferenceStore {
    pub(super) fn new(limits: Limits) -> Self {
        let store = Store::new(limits);
        // Index 1 is the first configuration. Every node starts with it, and may have compacted it
        // before its first step.
        let digests = vec![store.digest()];
        Self {
            store,
            past_keys: PastKeys::default(),
            digests,
            waiting: BTreeMap::new(),
            acted: BTreeSet::new(),
            resubmitted: BTreeSet::new(),
            newest: None,
            locks: AppliedLocks::default(),
            counted: 0,
            times: Vec::new(),
        }
    }

    /// Stores an entry from a log.
    pub(super) fn seen(&mut self, entry: &Entry) {
        if entry.id.index > self.applied() {
            self.waiting.insert(entry.id, entry.clone());
        }
    }

    /// The state after the last applied entry.
    pub(super) const fn store(&self) -> &Store {
        &self.store
    }

    pub(super) const fn past_keys(&self) -> &PastKeys {
        &self.past_keys
    }

    /// The last applied index.
    pub(super) const fn applied(&self) -> LogIndex {
        LogIndex(self.digests.len() as u64)
    }

    /// The digest of the state at `index`, if it is known.
    pub(super) fn digest(&self, index: LogIndex) -> Option<u64> {
        let place = index.0.checked_sub(1)?;
        self.digests.get(place as usize).copied()
    }

    /// Whether the command at `id` was applied.
    pub(super) fn was_applied(&self, id: LogId) -> bool {
        self.store.outcome_of(id, LogId::ZERO) == CommandOutcome::Applied
    }

    /// Applies the next committed entry; `false` if no log has shown it yet.
    pub(super) fn apply(&mut self, id: LogId) -> Result<bool, Violation> {
        let Some(entry) = self.waiting.remove(&id) else { return Ok(false) };
        // Other entries at this index were replaced.
        self.waiting.retain(|other, _| other.index > id.index);
        self.times.push((entry.id.term, entry.time));
        if let Some(format) = entry.payload.begins_format() {
            self.store.begin_format(format);
        }
        if let Payload::Command(bytes) = &entry.payload
            && let Ok(command) = quorate_wire::decode::<Command>(bytes)
        {
            self.apply_command(&entry, &command)?;
        }
        self.digests.push(self.store.digest());
        Ok(true)
    }

    fn apply_command(&mut self, entry: &Entry, command: &Command) -> Result<(), Violation> {
        let at = Applied { id: entry.id, time: entry.time };
        // The clone is cheap: it shares all unchanged data.
        let before = self.store.clone();
        let reply = self.store.apply_with(at, command.clone(), &mut |_, op| match op {
            StateMachineOp::Begin { .. } => Bytes::new(),
            StateMachineOp::Apply { .. } => {
                self.counted += 1;
                quorate_raft::encode(&self.counted).expect("it is a number")
            }
        });
        let revision = self.store.revision();
        if revision != before.revision() {
            self.past_keys.add(revision, KeyChange::of(&command.op, &reply, revision));
        }
        self.check_command(at, &before, command, &reply).map_err(|(invariant, what)| {
            let message =
                format!("the entry {} {what}: {command:?} was answered {reply:?}", entry.id);
            Violation::new(invariant, message)
        })
    }

    /// Checks the rules that apply to every command, and then the effect of its operation.
    fn check_command(
        &mut self,
        at: Applied,
        before: &Store,
        command: &Command,
        reply: &Reply,
    ) -> Result<(), Breach> {
        let changes = self.store.revision().0 - before.revision().0;
        if let Reply::Rejected(_) = reply {
            return if changes == 0 {
                Ok(())
            } else {
                Err(("K1", "was refused, but changed the state"))
            };
        }
        self.locks.applied(before, &self.store, &command.op, reply)?;
        if let Some(of) = command.tag.and_then(Tag::rolled_back)
            && !self.resubmitted.insert(of)
        {
            return Err((
                "X1",
                "was applied although the same rolled-back write was applied before",
            ));
        }
        if let Some(tag) = command.tag.filter(|tag| tag.rolled_back().is_none()) {
            let is_first = self.acted.insert((tag.session, tag.seq));
            if !is_first && changes > 0 {
                return Err(("X1", "was applied twice"));
            }
            if !self.is_extended(at, tag.session) {
                return Err(("K3", "used a session without extending it by its full TTL"));
            }
            if !is_first {
                return Ok(());
            }
        }
        self.check_effect(at, before, &command.op, reply)
    }

    /// Checks that `op` changed the store and replied as its documentation says.
    fn check_effect(
        &mut self,
        at: Applied,
        before: &Store,
        op: &Op,
        reply: &Reply,
    ) -> Result<(), Breach> {
        let changes = self.store.revision().0 - before.revision().0;
        let done = match op {
            Op::Set { key, value } => has_stored(before, &self.store, key, value),
            Op::Delete { key } => {
                let was = before.get(key).is_some();
                matches!(*reply, Reply::Deleted { deleted, .. } if deleted == was)
                    && self.store.get(key).is_none()
                    && changes == u64::from(was)
            }
            Op::CompareAndSwap { key, expected, new } => {
                let fits = is_as_expected(before.get(key).as_ref(), expected);
                let told = matches!(*reply, Reply::Swapped { swapped, .. } if swapped == fits);
                let acted = match new {
                    _ if !fits => changes == 0,
                    Some(value) => has_stored(before, &self.store, key, value),
                    None => self.store.get(key).is_none(),
                };
                told && acted
            }
            Op::OpenSession { .. } => {
                let Reply::Session { session, .. } = *reply else {
                    return Err(("K3", "did not open a session"));
                };
                let is_new = self.newest.is_none_or(|newest| newest < session);
                self.newest = Some(session);
                if !is_new || !self.is_extended(at, session) {
                    return Err(("K3", "opened a session that is not new or not open"));
                }
                changes == 0
            }
            Op::KeepAlive { session } => {
                if !self.is_extended(at, *session) {
                    return Err(("K3", "used a session without extending it by its full TTL"));
                }
                changes == 0
            }
            Op::Keep { session, key, value } => {
                has_stored(before, &self.store, key, value)
                    && self.store.session_of(key) == Some(*session)
                    && self.is_extended(at, *session)
            }
            Op::CloseSession { session } => {
                if !self.has_ended_keys(before, op) {
                    return Err(("K9", "deleted other keys than those of ended sessions"));
                }
                self.store.session(*session).is_none()
            }
            Op::ExpireSessions { sessions, at: looked_at } => {
                let time = at.time.min(*looked_at);
                let open = |id: &SessionId| before.session(*id).is_some_and(|s| s.deadline > time);
                let ended = |id: &SessionId| self.store.session(*id).is_none();
                let had_time = |id: &SessionId| {
                    before.session(*id).is_none_or(|session| {
                        let ttl = session.ttl_ms * 1_000;
                        // The time to reconnect and retry. A leader grants more only for outages after its snapshot.
                        let promised = ttl.min(5_000_000 + ttl / 20);
                        self.micros_with_leader(session.deadline.0 - ttl) >= promised
                    })
                };
                if sessions.iter().any(|id| ended(id) && !had_time(id)) {
                    return Err(("K3", "counted the time without a leader against a session"));
                }
                if sessions.iter().any(|id| open(id) && ended(id)) {
                    return Err(("K3", "closed a session before it expired"));
                }
                if !self.has_ended_keys(before, op) {
                    return Err(("K9", "deleted other keys than those of ended sessions"));
                }
                true
            }
            _ => true,
        };
        if done { Ok(()) } else { Err(("K1", "had a wrong effect")) }
    }

    /// K9: whether exactly the keys of the sessions that `op` has ended were deleted, in one revision.
    fn has_ended_keys(&self, before: &Store, op: &Op) -> bool {
        let keys = before.keys_of_ending(op);
        let ends = |key: &&Bytes| {
            before.session_of(key).is_some_and(|session| self.store.session(session).is_none())
        };
        let ended = keys.iter().filter(ends);
        let changes = self.store.revision().0 - before.revision().0;
        changes == u64::from(ended.clone().count() > 0)
            && self.store.len() == before.len() - ended.clone().count()
            && !ended.into_iter().any(|key| self.store.get(key).is_some())
    }

    /// The cluster time after `from` that lies between two entries of one leader, in microseconds.
    fn micros_with_leader(&self, from: u64) -> u64 {
        let steps = self.times.windows(2).filter(|pair| pair[0].0 == pair[1].0);
        steps.map(|pair| pair[1].1.0.saturating_sub(pair[0].1.0.max(from))).sum()
    }

    /// Whether the session, used at `at`, stays open for at least its full TTL.
    fn is_extended(&self, at: Applied, session: SessionId) -> bool {
        self.store.session(session).is_some_and(|session| {
            let ttl = Duration::from_millis(session.ttl_ms);
            session.deadline >= at.time + ttl
        })
    }
}

/// Whether `after` is `before` with `value` stored under `key`.
fn has_stored(before: &Store, after: &Store, key: &[u8], value: &[u8]) -> bool {
    let revision = before.revision().next();
    let (create_revision, version) = match before.get(key) {
        Some(item) => (item.create_revision, item.version + 1),
        None => (revision, 1),
    };
    after.revision() == revision
        && after.get(key).is_some_and(|item| {
            item.value == value
                && item.mod_revision == revision
                && item.create_revision == create_revision
                && item.version == version
        })
}

pub(super) fn is_as_expected(item: Option<&Item>, expected: &Expected) -> bool {
    match expected {
        Expected::Absent => item.is_none(),
        Expected::Value(value) => item.is_some_and(|item| item.value == value),
        Expected::Revision(revision) => item.map_or(0, |item| item.mod_revision.0) == revision.0,
    }
}
