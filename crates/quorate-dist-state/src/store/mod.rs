//! [`Store`]: the deterministic state machine that every replica runs. It applies commands, serves reads, and creates
//! and restores snapshots.
//!
//! Keys, sessions and locks each have their own module and keep their own share of the digest. This file combines them.

pub(crate) mod applied_commands;
pub(crate) mod deduplication;
pub(crate) mod inline_key;
pub(crate) mod keys;
pub(crate) mod locks;
pub(crate) mod rows;
pub(crate) mod session_keys;
pub(crate) mod sessions;
pub(crate) mod snapshot;
mod sorted;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Applied, ClusterTime, FencingToken, LogId, mutant};

use self::applied_commands::{AppliedCommands, CommandOutcome};
use self::deduplication::AnswerMap;
use self::keys::{Keys, KeysView, NUMBERS_BYTES, size};
use self::locks::ticket_calls::CallImage;
use self::locks::{LockImage, Locks, Place};
use self::session_keys::{SessionKeys, SessionKeysImage};
use self::sessions::{Session, Sessions};
use self::snapshot::{Image, ImageParts, RestoreError};
use crate::digest::Digest;
use crate::protocol::command::{Command, Condition, Expected, Op, SessionId, Tag};
use crate::protocol::item::{Item, Page, Revision};
use crate::protocol::limits::{EXPIRE_MAX, Limits, SESSION_KEYS_MAX};
use crate::protocol::reply::{Rejection, Reply};
use crate::protocol::state_machine::{RunStateMachine, StateMachineOp, StateMachineRecord};

/// A deterministic key-value store. Cloning is O(1), because clones share their memory until they
/// differ.
#[derive(Clone)]
pub struct Store {
    limits: Limits,
    keys: Keys,
    sessions: Sessions,
    past: AppliedCommands,
    locks: Locks,
    session_keys: SessionKeys,
    /// The state machine of the program; `None` until it has begun.
    state_machine: Option<StateMachineRecord>,
    /// The format whose rules apply.
    format: u32,
}

impl Store {
    /// An empty store. `limits` must be equal on all replicas and must never change: see
    /// [`Limits`].
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            keys: Keys::default(),
            sessions: Sessions::default(),
            past: AppliedCommands::default(),
            locks: Locks::default(),
            session_keys: SessionKeys::default(),
            state_machine: None,
            format: 2,
        }
    }

    /// The format whose rules apply: 2 in a new store.
    #[must_use]
    pub const fn format(&self) -> u32 {
        self.format
    }

    /// Applies the rules of `format` to all later commands. All replicas must do so between the same two entries. All
    /// formats before 4 have the same rules.
    pub fn begin_format(&mut self, format: u32) {
        self.format = self.format.max(format);
    }

    /// Applies the command of the next log entry and returns the response. O(log keys).
    ///
    /// `at.time` must never decrease.
    pub fn apply(&mut self, at: Applied, command: Command) -> Reply {
        self.apply_with(at, command, &mut |_, _| Bytes::new())
    }

    /// As [`apply`](Self::apply), and runs the state machine of the program. With `apply` its responses are empty.
    pub fn apply_with(
        &mut self,
        at: Applied,
        command: Command,
        state_machine: RunStateMachine<'_>,
    ) -> Reply {
        self.locks.begin_entry(self.format, at.time);
        let reply = self.run(at, command, state_machine).unwrap_or_else(Reply::Rejected);
        self.past.applied(at.id);
        reply
    }

    fn run(
        &mut self,
        at: Applied,
        Command { tag, op }: Command,
        state_machine: RunStateMachine<'_>,
    ) -> Result<Reply, Rejection> {
        self.limits.check_in(self.format, &op)?;
        let Some(tag) = tag else { return self.execute(at, op, state_machine) };
        tag.check(&op)?;
        if let Some(of) = tag.rolled_back() {
            return self.resubmit(at, of, op, state_machine);
        }
        let fingerprint = op.fingerprint();
        match self.sessions.check(tag, fingerprint, at.time) {
            Ok(Some(first)) => Ok(first),
            Ok(None) => {
                let reply = self.execute(at, op, state_machine)?;
                self.sessions.store_answer(tag, fingerprint, &reply, &self.limits);
                Ok(reply)
            }
            Err(Rejection::SessionExpired) if mutant!("session-expired-runs-again") => {
                self.execute(at, op, state_machine)
            }
            Err(rejection) => Err(rejection),
        }
    }

    /// Executes a resubmitted command from the original log entry `of`, unless it was applied
    /// before.
    fn resubmit(
        &mut self,
        at: Applied,
        of: LogId,
        op: Op,
        state_machine: RunStateMachine<'_>,
    ) -> Result<Reply, Rejection> {
        match self.past.outcome_of(of, at.id) {
            CommandOutcome::RolledBack => {
                let reply = self.execute(at, op, state_machine)?;
                self.past.resubmitted(of);
                Ok(reply)
            }
            CommandOutcome::Applied => Err(Rejection::AlreadyApplied),
            CommandOutcome::Forgotten => Err(Rejection::SeqForgotten),
            // A client resubmits a command only after it was rolled back, so this tag is wrong.
            CommandOutcome::Undecided => Err(Rejection::BadTag),
        }
    }

    /// The outcome of the command that some node's log had at `of`. `applied` is the last entry
    /// that this store has applied. O(log terms).
    #[must_use]
    pub fn outcome_of(&self, of: LogId, applied: LogId) -> CommandOutcome {
        self.past.outcome_of(of, applied)
    }

    fn execute(
        &mut self,
        at: Applied,
        op: Op,
        state_machine: RunStateMachine<'_>,
    ) -> Result<Reply, Rejection> {
        Ok(match op {
            Op::StateMachine(op) => self.run_state_machine(at, &op, state_machine)?,
            Op::Set { .. } | Op::Delete { .. } | Op::CompareAndSwap { .. } | Op::Keep { .. } => {
                self.check_sessions(std::slice::from_ref(&op))?;
                self.change_key(at.time, self.revision().next(), op)
            }
            Op::Lock(op) => Reply::Lock(self.locks.execute(self.format, at, op)?),
            Op::Txn { conditions, then, otherwise } => {
                let succeeded = self.evaluate(&conditions)? || mutant!("txn-ignores-conditions");
                let ops = if succeeded { then } else { otherwise };
                let replies = match ops.as_slice() {
                    [Op::StateMachine(op)] => {
                        vec![self.run_state_machine(at, op, state_machine)?]
                    }
                    _ => self.change_keys(at.time, ops)?,
                };
                Reply::Txn { succeeded, replies, revision: self.revision() }
            }
            Op::OpenSession { ttl_ms } => {
                let ttl_ms = self.limits.granted_ttl_ms(ttl_ms);
                let session = self.sessions.open(at.id.index.0, ttl_ms, at.time, &self.limits)?;
                Reply::Session { session, ttl_ms }
            }
            Op::KeepAlive { session } => {
                let open = self.sessions.touch(session, at.time);
                let Session { ttl_ms, .. } = open.ok_or(Rejection::SessionExpired)?;
                Reply::Session { session, ttl_ms }
            }
            Op::CloseSession { session } => {
                let closed = self.sessions.close(session);
                self.delete_keys_of(&[session]);
                Reply::Closed { closed }
            }
            Op::ExpireSessions { sessions, at: proposed_at } => {
                // The leader searched for expired sessions before it appended the entry. If the time of that search is
                // nevertheless later, the time of the entry counts.
                let ended = self.sessions.expire(&sessions, proposed_at.min(at.time));
                self.delete_keys_of(&ended);
                Reply::Expired { count: ended.len() as u64 }
            }
        })
    }

    /// Whether all conditions of a transaction are true. A lost lock refuses the whole transaction instead, even if
    /// an earlier condition is false.
    fn evaluate(&self, conditions: &[Condition]) -> Result<bool, Rejection> {
        let mut succeeded = true;
        for condition in conditions {
            match condition {
                Condition::Key { key, expected } => {
                    succeeded &= self.keys.matches(key, expected);
                }
                Condition::Lock { name, ticket } => {
                    self.check_fencing_token(name, *ticket)?;
                }
            }
        }
        Ok(succeeded)
    }

    /// A write under a lock takes effect only while its fencing token, the ticket, holds the lock.
    fn check_fencing_token(&self, name: &Bytes, ticket: FencingToken) -> Result<(), Rejection> {
        let is_held = self.locks.is_held_by(name, ticket) || mutant!("lost-lock-writes");
        if is_held { Ok(()) } else { Err(Rejection::LockLost) }
    }

    fn run_state_machine(
        &mut self,
        at: Applied,
        op: &StateMachineOp,
        state_machine: RunStateMachine<'_>,
    ) -> Result<Reply, Rejection> {
        let answer = match (&mut self.state_machine, op) {
            (begun @ None, StateMachineOp::Begin { .. }) => {
                *begun = Some(StateMachineRecord::begun_by(op));
                state_machine(at, op)
            }
            // The leaders of two terms may both have proposed it.
            (Some(_), StateMachineOp::Begin { .. }) => Bytes::new(),
            (Some(begun), StateMachineOp::Apply { name, .. }) if begun.name() == name => {
                let answer = state_machine(at, op);
                begun.applied(op, &answer);
                self.keys.advance_revision_to(self.keys.revision().next());
                answer
            }
            (_, StateMachineOp::Apply { .. }) => return Err(Rejection::NoStateMachine),
        };
        Ok(Reply::StateMachine { answer, revision: self.revision() })
    }

    /// Changes the keys of a transaction, all in one revision.
    fn change_keys(&mut self, time: ClusterTime, ops: Vec<Op>) -> Result<Vec<Reply>, Rejection> {
        self.check_sessions(&ops)?;
        let now = self.revision().next();
        let has_items = ops.len() == 1 || self.format < 4;
        let replies = ops.into_iter().map(|op| match self.change_key(time, now, op) {
            // Together, the items could be larger than a response may be.
            Reply::Swapped { swapped, revision, .. } if !has_items => {
                Reply::Swapped { swapped, current: None, revision }
            }
            reply => reply,
        });
        Ok(replies.collect())
    }

    /// Checks that `ops` can add keys to their sessions.
    fn check_sessions(&self, ops: &[Op]) -> Result<(), Rejection> {
        let mut new_keys: BTreeMap<SessionId, usize> = BTreeMap::new();
        for op in ops {
            let Op::Keep { session, key, .. } = op else { continue };
            if !self.sessions.map().contains_key(session) {
                return Err(Rejection::SessionExpired);
            }
            let is_new = self.session_keys.session_of(key) != Some(*session);
            *new_keys.entry(*session).or_default() += usize::from(is_new);
        }
        let is_full = |(session, new): (SessionId, usize)| {
            new > 0 && self.session_keys.of(session).count() + new > SESSION_KEYS_MAX
        };
        if new_keys.into_iter().any(is_full) {
            return Err(Rejection::TooManySessionKeys { limit: SESSION_KEYS_MAX as u64 });
        }
        Ok(())
    }

    /// Deletes the keys that end with `sessions`, which have ended, all in one revision.
    fn delete_keys_of(&mut self, sessions: &[SessionId]) {
        let now = self.revision().next();
        for session in sessions {
            let keys: Vec<Bytes> = self.session_keys.of(*session).collect();
            for key in keys {
                if mutant!("session-keys-stay") {
                    continue;
                }
                self.session_keys.remove(&key);
                self.keys.delete(now, &key);
            }
        }
    }

    /// The keys that will be deleted if `op` ends their sessions. Compare them with the keys after the command to
    /// report deletions.
    #[must_use]
    pub fn keys_of_ending(&self, op: &Op) -> Vec<Bytes> {
        let sessions = match op {
            Op::CloseSession { session } => std::slice::from_ref(session),
            Op::ExpireSessions { sessions, .. } => sessions.as_slice(),
            _ => &[],
        };
        sessions.iter().flat_map(|session| self.session_keys.of(*session)).collect()
    }

    /// The session with which `key` ends; `None` if the key is permanent or does not exist.
    #[must_use]
    pub fn session_of(&self, key: &[u8]) -> Option<SessionId> {
        self.session_keys.session_of(key)
    }

    /// Sets, deletes, or compares and swaps a key in revision `now`.
    fn change_key(&mut self, time: ClusterTime, now: Revision, op: Op) -> Reply {
        match op {
            Op::Set { key, value } => {
                self.make_permanent(&key);
                let (mod_revision, version) = self.keys.put(now, key, value);
                Reply::Set { mod_revision, version }
            }
            Op::Keep { session, key, value } => {
                self.sessions.touch(session, time);
                self.session_keys.insert(&key, session);
                let (mod_revision, version) = self.keys.put(now, key, value);
                Reply::Set { mod_revision, version }
            }
            Op::Delete { key } => {
                self.make_permanent(&key);
                let deleted = self.keys.delete(now, &key) || mutant!("delete-always-deletes");
                Reply::Deleted { deleted, revision: self.revision() }
            }
            Op::CompareAndSwap { key, expected, new } => {
                self.compare_and_swap(now, key, &expected, new)
            }
            // `Limits::check` refuses a transaction with any other operation.
            Op::OpenSession { .. }
            | Op::KeepAlive { .. }
            | Op::CloseSession { .. }
            | Op::ExpireSessions { .. }
            | Op::Lock(_)
            | Op::Txn { .. }
            | Op::StateMachine(_) => Reply::Rejected(Rejection::BadTxn),
        }
    }

    fn compare_and_swap(
        &mut self,
        now: Revision,
        key: Bytes,
        expected: &Expected,
        new: Option<Bytes>,
    ) -> Reply {
        let swapped = self.keys.matches(&key, expected) || mutant!("cas-always-swaps");
        if swapped {
            self.make_permanent(&key);
            match new {
                Some(value) => {
                    self.keys.put(now, key.clone(), value);
                }
                None => {
                    self.keys.delete(now, &key);
                }
            }
        }
        Reply::Swapped { swapped, current: self.get(&key), revision: self.revision() }
    }

    /// `key` no longer ends with a session, because another operation writes or deletes it.
    fn make_permanent(&mut self, key: &[u8]) {
        if !mutant!("written-key-ends-with-session") {
            self.session_keys.remove(key);
        }
    }

    /// The item of `key`; `None` if the key does not exist. O(log keys).
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<Item> {
        self.keys.get(key).cloned()
    }

    /// A copy of only the keys. O(1).
    #[doc(hidden)]
    #[must_use]
    pub fn keys_view(&self) -> KeysView {
        KeysView(self.keys.clone())
    }

    /// The first keys with `prefix`, ordered by their bytes, and after the key `after` if it is
    /// given. The page has at least one key, if there is one, and at most `limit` keys within the
    /// page limits. [Reserved](crate::is_reserved) keys are left out. O(log keys + page + reserved keys).
    #[must_use]
    pub fn range(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Page {
        let items_max = usize::try_from(self.limits.page_items_max).unwrap_or(usize::MAX);
        self.keys.page(prefix, after, limit.min(items_max), self.limits.page_bytes_max)
    }

    /// The number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.map().len()
    }

    /// An upper bound for the size of the encoded image with its locks and session keys, in bytes. O(1).
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let answers = self.sessions.answers();
        let numbered = answers.map().len() + self.sessions_len();
        let keys = self.keys.bytes() + self.session_keys.bytes() + self.locks.bytes();
        keys + answers.value_bytes() + numbered as u64 * NUMBERS_BYTES
    }

    /// Checks that the state stays within `bytes_max` after `op`. Call it before you propose the
    /// command. The store does not check this limit when it applies commands. O(log keys).
    ///
    /// Locks may take an eighth of `bytes_max` even in a full state, so that failover and jobs keep working.
    ///
    /// # Errors
    ///
    /// [`Rejection::Full`].
    pub fn has_room_for(&self, op: &Op, bytes_max: u64) -> Result<(), Rejection> {
        let has_room = |more: u64| self.bytes().saturating_add(more) <= bytes_max;
        // An item can always replace an item of at least the same size.
        let replaces = |(key, value): (&Bytes, &Bytes)| {
            let old = self.keys.get(key);
            old.is_some_and(|item| size(key, &item.value) >= size(key, value))
        };
        let fits = match op {
            Op::Lock(_) if self.locks.bytes() < bytes_max / 8 => true,
            Op::Lock(op) => {
                let more = self.locks.growth(op);
                more == 0 || has_room(more)
            }
            _ => {
                has_room(op.puts().map(|(key, value)| size(key, value)).sum())
                    || op.puts().all(replaces)
            }
        };
        if fits { Ok(()) } else { Err(Rejection::Full { limit: bytes_max }) }
    }

    /// The number of calls that hold or wait for a lock.
    #[must_use]
    pub fn lock_calls_len(&self) -> usize {
        self.locks.calls_len()
    }

    /// Whether there are no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.map().is_empty()
    }

    /// The number of key changes so far.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.keys.revision()
    }

    /// Raises the revision to `revision`, if it is lower.
    ///
    /// Use it only for the offline recovery of a lost cluster, where lost changes had higher
    /// revisions. All replicas must start from the resulting state.
    pub fn advance_revision_to(&mut self, revision: Revision) {
        self.keys.advance_revision_to(revision);
    }

    /// The limits of this store.
    #[must_use]
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// A digest of the whole state, including sessions and limits. It is equal on all replicas that
    /// have applied the same entries. O(1).
    #[must_use]
    pub fn digest(&self) -> u64 {
        let digest = self.limits.digest(Digest::new("store"));
        let digest = digest.word(self.revision().0).word(self.keys.sum());
        let digest = self.sessions.digest(digest);
        let digest = self.past.add_to(digest);
        let digest = self.locks.digest(digest);
        let digest = match self.format {
            ..4 => digest,
            4.. => digest.word(self.locks.calls().sum()).word(self.session_keys.sum()),
        };
        // Without a state machine, the digest equals that of releases that had no state machines.
        self.state_machine.as_ref().map_or(digest, |record| record.digest(digest)).finish()
    }

    /// The state machine of the program; `None` until it has begun. [`image`](Self::image) does not
    /// contain it.
    #[must_use]
    pub const fn state_machine(&self) -> Option<&StateMachineRecord> {
        self.state_machine.as_ref()
    }

    /// The open session `id`; `None` if it is not open.
    #[must_use]
    pub fn session(&self, id: SessionId) -> Option<Session> {
        self.sessions.map().get(&id).copied()
    }

    /// The ticket that holds the lock `name`, and its owner; `None` if the lock is free.
    #[must_use]
    pub fn lock_holder(&self, name: &Bytes) -> Option<(FencingToken, &Place)> {
        self.locks.holder(name)
    }

    /// The tickets of the lock `first` and of the locks after it, by name, the holder of each lock first.
    pub fn locks_from(
        &self,
        first: &Bytes,
    ) -> impl Iterator<Item = (&Bytes, FencingToken, &Place)> {
        let places = self.locks.places().range((first.clone(), FencingToken(0))..);
        places.map(|((name, ticket), place)| (name, *ticket, place))
    }

    /// The numbers of the calls that hold `ticket`.
    pub fn lock_calls(&self, name: &Bytes, ticket: FencingToken) -> impl Iterator<Item = u64> {
        self.locks.calls().of(name, ticket).map(|(number, _)| number)
    }

    /// The time at which the next ticket of a lock expires. The leader then proposes
    /// [`LockOp::Expire`](crate::LockOp::Expire), unless another command arrives first. Any command can change it.
    #[must_use]
    pub fn lock_deadline(&self) -> Option<ClusterTime> {
        self.locks.deadline()
    }

    /// The number of open sessions.
    #[must_use]
    pub fn sessions_len(&self) -> usize {
        self.sessions.map().len()
    }

    /// Whether the store has a response for a retry of the command with `tag`.
    #[must_use]
    pub fn is_answered(&self, tag: &Tag) -> bool {
        self.sessions.answers().map().contains_key(&(tag.session, tag.seq))
    }

    /// The number of stored responses.
    #[must_use]
    pub fn answers_len(&self) -> usize {
        self.sessions.answers().map().len()
    }

    /// The sessions that have expired at `now`, the earliest deadline first, at most
    /// [`EXPIRE_MAX`](crate::EXPIRE_MAX). O(log sessions + due).
    pub fn sessions_due(&self, now: ClusterTime) -> impl Iterator<Item = SessionId> {
        self.sessions.due(now).take(EXPIRE_MAX)
    }

    /// The sessions for which a leader proposes the next [`Op::ExpireSessions`], `since_election` after it was elected.
    /// Also returns whether more sessions are due. O(log sessions + due).
    ///
    /// The clients of a session could not use it while there was no leader, so each session gets its whole TTL after
    /// the election. At most [`SESSION_KEYS_MAX`] keys expire with these sessions.
    #[must_use]
    pub fn sessions_to_end(
        &self,
        now: ClusterTime,
        since_election: Duration,
    ) -> (Vec<SessionId>, bool) {
        self.idle_sessions(now, |_| since_election)
    }

    /// Like [`sessions_to_end`](Self::sessions_to_end), for a leader that knows about earlier terms.
    /// `available_since` tells for how long the cluster has had a leader since a given time. Only that time counts
    /// towards the TTL of a session.
    #[must_use]
    pub fn idle_sessions(
        &self,
        now: ClusterTime,
        available_since: impl Fn(ClusterTime) -> Duration,
    ) -> (Vec<SessionId>, bool) {
        let had_time = |id: &SessionId| {
            let Some(Session { ttl_ms, deadline, .. }) = self.session(*id) else { return true };
            let used_at = ClusterTime(deadline.0.saturating_sub(ttl_ms.saturating_mul(1_000)));
            Duration::from_millis(ttl_ms) <= available_since(used_at)
                || mutant!("sessions-end-after-outage")
        };
        let mut ending = Vec::new();
        let mut keys = 0;
        for id in self.sessions.due(now).filter(had_time) {
            keys += self.session_keys.of(id).count();
            if ending.len() == EXPIRE_MAX || keys > SESSION_KEYS_MAX {
                return (ending, true);
            }
            ending.push(id);
        }
        (ending, false)
    }

    /// The earliest deadline of a session. Any command can change it.
    #[must_use]
    pub fn session_deadline(&self) -> Option<ClusterTime> {
        self.sessions.deadline()
    }

    /// What [`image`](Self::image) does not contain. O(1).
    #[must_use]
    pub fn image_parts(&self) -> ImageParts {
        ImageParts {
            format: self.format,
            locks: self.locks.image(),
            calls: self.locks.calls().image(),
            session_keys: self.session_keys.image(),
            state_machine: self.state_machine.clone(),
        }
    }

    /// The locks, which [`image`](Self::image) does not contain. O(1).
    #[must_use]
    pub fn lock_image(&self) -> LockImage {
        self.locks.image()
    }

    /// The tickets that the last command added, extended, gave their turn or ended, with the names of their locks.
    /// A ticket may be listed twice.
    #[must_use]
    pub fn changed_tickets(&self) -> &[(Bytes, FencingToken)] {
        self.locks.changed()
    }

    /// A number that changes with each change of a lock.
    #[must_use]
    pub const fn lock_digest(&self) -> u64 {
        self.locks.sum()
    }

    /// An image of the current state, without its [additional parts](Self::image_parts). O(1); encoding the image is
    /// O(state).
    #[must_use]
    pub fn image(&self) -> Image {
        Image {
            limits: self.limits.clone(),
            revision: self.revision(),
            items: self.keys.map().clone(),
            session_last: self.sessions.last(),
            sessions: self.sessions.map().clone(),
            answers: self.sessions.answers().map().clone(),
            past: self.past.clone(),
            past_digest: self.past.digest(),
            digest: self.digest(),
        }
    }

    /// Restores the store from an image of a state without locks. O(state).
    ///
    /// # Errors
    ///
    /// [`RestoreError`] if the image is damaged or inconsistent.
    pub fn restore(image: Image) -> Result<Self, RestoreError> {
        Self::restore_with_locks(image, LockImage::default())
    }

    /// Restores the store from the images of its state and of its locks. O(state).
    ///
    /// # Errors
    ///
    /// [`RestoreError`] if an image is damaged or inconsistent.
    pub fn restore_with_locks(image: Image, locks: LockImage) -> Result<Self, RestoreError> {
        Self::restore_with(image, locks, None)
    }

    /// Restores the store from the images of its state and of its locks, and the record of the
    /// program's state machine, all before format 4. O(state).
    ///
    /// # Errors
    ///
    /// [`RestoreError`] if one of them is damaged or inconsistent.
    pub fn restore_with(
        image: Image,
        locks: LockImage,
        state_machine: Option<StateMachineRecord>,
    ) -> Result<Self, RestoreError> {
        let calls = CallImage::default();
        let session_keys = SessionKeysImage::default();
        let parts = ImageParts { format: 3, locks, calls, session_keys, state_machine };
        Self::restore_parts(image, parts)
    }

    /// Restores the store from an image and its additional parts. O(state).
    ///
    /// # Errors
    ///
    /// [`RestoreError`] if one of them is damaged or inconsistent.
    pub fn restore_parts(image: Image, parts: ImageParts) -> Result<Self, RestoreError> {
        image.check()?;
        let expected = image.digest;
        let expected_past = image.past_digest;
        let ImageParts { format, locks, calls, session_keys, state_machine } = parts;
        let mut store = Self {
            locks: Locks::restore(locks, calls),
            session_keys: SessionKeys::restore(session_keys),
            state_machine,
            format,
            ..Self::from_parts(image)
        };
        for (expected, found) in [(expected, store.digest()), (expected_past, store.past.digest())]
        {
            if found != expected {
                return Err(RestoreError::Damaged { expected, found });
            }
        }
        if mutant!("dedup-not-in-image") {
            let image = Image { answers: AnswerMap::new(), ..store.image() };
            store = Self { sessions: Self::from_parts(image).sessions, ..store };
        }
        if mutant!("revision-not-restored") {
            let image = Image { revision: Revision::ZERO, ..store.image() };
            store = Self { keys: Self::from_parts(image).keys, ..store };
        }
        Ok(store)
    }

    fn from_parts(image: Image) -> Self {
        Self {
            limits: image.limits,
            keys: Keys::restore(image.items, image.revision),
            sessions: Sessions::restore(image.sessions, image.session_last, image.answers),
            past: image.past.restored(),
            locks: Locks::default(),
            session_keys: SessionKeys::default(),
            state_machine: None,
            format: 2,
        }
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store")
            .field("revision", &self.revision())
            .field("keys", &self.len())
            .field("sessions", &self.sessions_len())
            .field("digest", &format_args!("{:016x}", self.digest()))
            .finish()
    }
}
