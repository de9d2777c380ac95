//! [`Store`]: the deterministic state machine that every replica runs. It applies commands, serves reads, and creates
//! and restores snapshots.
//!
//! Keys, sessions and locks each have their own module and keep their own share of the digest. This file combines them,
//! and dispatches each command.

pub(crate) mod applied_commands;
pub(crate) mod changes;
pub(crate) mod deduplication;
mod fencing;
pub(crate) mod image_items;
pub(crate) mod inline_key;
pub(crate) mod key_deadlines;
mod key_expiry;
mod key_writes;
pub(crate) mod keys;
pub(crate) mod locks;
pub(crate) mod portable;
pub(crate) mod queries;
pub(crate) mod rows;
mod session_expiry;
pub(crate) mod session_keys;
pub(crate) mod sessions;
pub(crate) mod size_accounting;
pub(crate) mod snapshot;
mod sorted;
mod transactions;

use std::fmt;

use bytes::Bytes;
use quorate_core::{Applied, ClusterTime, FencingToken, LogId, mutant};

use self::applied_commands::{AppliedCommands, CommandOutcome};
use self::key_deadlines::KeyDeadlines;
use self::keys::{Keys, KeysView};
use self::locks::{Locks, Place};
use self::session_keys::SessionKeys;
use self::sessions::{Session, Sessions};
use crate::digest::Digest;
use crate::protocol::command::{Command, Op, SessionId, Tag};
use crate::protocol::item::{Item, Page, Revision};
use crate::protocol::key_scan::KeyScan;
use crate::protocol::limits::Limits;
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
    /// `None` until keys with a TTL are activated.
    deadlines: Option<KeyDeadlines>,
    /// The overdue keys that the current command has deleted.
    expired: Vec<Bytes>,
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
            deadlines: None,
            expired: Vec::new(),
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
        self.expired.clear();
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
        if self.deadlines.is_none() && op.has_ttl() {
            return Err(Rejection::NoKeyExpiry);
        }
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
            Op::Set { .. }
            | Op::Delete { .. }
            | Op::CompareAndSwap { .. }
            | Op::Keep { .. }
            | Op::SetWithTtl { .. }
            | Op::SwapWithTtl { .. } => {
                self.check_sessions(std::slice::from_ref(&op))?;
                self.change_key(at.time, self.revision().next(), op)
            }
            Op::ExpireKeys { keys, wall_ms, downtime_ms } => {
                self.expire_keys(at.time, &keys, wall_ms, downtime_ms)
            }
            Op::Lock(op) => Reply::Lock(self.locks.execute(self.format, at, op)?),
            Op::Txn { conditions, then, otherwise } => {
                self.run_transaction(at, &conditions, then, otherwise, state_machine)?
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

    /// The item of `key`; `None` if the key does not exist. O(log keys).
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<Item> {
        self.keys.get(key).cloned()
    }

    /// The first keys with `prefix`, ordered by their bytes, and after the key `after` if it is
    /// given. The page has at least one key, if there is one, and at most `limit` keys within the
    /// page limits. [Reserved](crate::is_reserved) keys are left out. O(log keys + page + reserved keys).
    #[must_use]
    pub fn range(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Page {
        self.page(&KeyScan {
            after: after.map(Bytes::copy_from_slice),
            limit: u32::try_from(limit).unwrap_or(u32::MAX),
            ..KeyScan::of(Bytes::copy_from_slice(prefix))
        })
    }

    /// The number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.map().len()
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
        // Until TTLs or a state machine are activated, the digest equals that of releases that didn't have them.
        let digest = self.deadlines.as_ref().map_or(digest, |deadlines| deadlines.digest(digest));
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
}

/// A copy of only the keys. O(1).
#[must_use]
pub fn keys_view(store: &Store) -> KeysView {
    KeysView { keys: store.keys.clone(), deadlines: store.deadlines.clone() }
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
