//! The commands of the store: operations on keys and sessions, and tags for safe retries.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ClusterTime, FencingToken, LogId, Term, millis, mutant};
use serde::{Deserialize, Serialize};

use super::item::Revision;
use super::limits::check_key_ttl;
use super::lock_op::LockOp;
use super::reply::Rejection;
use super::state_machine::StateMachineOp;
use crate::digest::Digest;
use crate::reserved_keys::is_reserved;

/// A command, as in a log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Identifies retries, so that the command takes effect once. Without a tag, each retry takes
    /// effect.
    pub tag: Option<Tag>,
    /// The operation.
    pub op: Op,
}

impl Command {
    /// The same command, which takes effect only while `ticket` holds the lock `name`. The flag is
    /// `true` if the command became the only operation of a transaction. The reply to that transaction then
    /// contains the reply to the command.
    #[must_use]
    pub fn under_lock(self, name: &Bytes, ticket: FencingToken) -> (Self, bool) {
        let Self { tag, op } = self;
        let held = Condition::Lock { name: name.clone(), ticket };
        let (op, is_wrapped) = match op {
            Op::Txn { mut conditions, then, otherwise } => {
                conditions.push(held);
                (Op::Txn { conditions, then, otherwise }, false)
            }
            // Before format 4, a transaction may not contain a command of a state machine, so the store refuses it.
            op if op.changes_a_key() || matches!(op, Op::StateMachine(_)) => {
                (Op::Txn { conditions: vec![held], then: vec![op], otherwise: Vec::new() }, true)
            }
            // Sessions and locks do not depend on another lock.
            op => (op, false),
        };
        (Self { tag, op }, is_wrapped)
    }
}

/// The session and number of a command. A retry has the same session and number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tag {
    /// The session.
    pub session: SessionId,
    /// The number of the command, from 1. Numbers can arrive in any order, but must be at most
    /// [`SEQ_WINDOW`](crate::SEQ_WINDOW) above the highest acknowledged number.
    pub seq: u64,
    /// The client no longer needs the responses up to this number, so the store deletes them. Must be below `seq`.
    pub acked: u64,
}

impl Tag {
    /// The tag to resubmit a rolled-back command without a tag of its own; `id` is its original log
    /// entry. The command takes effect at most once, and not at all if the original entry was
    /// committed.
    #[must_use]
    pub const fn of_rolled_back(id: LogId) -> Self {
        Self { session: SessionId::ROLLED_BACK, seq: id.index.0, acked: id.term.0 }
    }

    /// The original log entry, if this is the tag of a resubmitted rolled-back command.
    #[must_use]
    pub fn rolled_back(self) -> Option<LogId> {
        let id = LogId { term: Term(self.acked), index: quorate_core::LogIndex(self.seq) };
        (self.session == SessionId::ROLLED_BACK).then_some(id)
    }

    /// Checks that the tag is valid for `op`.
    pub(crate) fn check(self, op: &Op) -> Result<(), Rejection> {
        let is_ordered = self.acked < self.seq || self.session == SessionId::ROLLED_BACK;
        // Session operations have no tag, because they can be repeated safely. Besides, the response to closing a
        // session could not be stored in that session.
        let may_have_tag = op.changes_a_key() || matches!(op, Op::Lock(_) | Op::StateMachine(_));
        if self.seq == 0 || !is_ordered || !may_have_tag {
            return Err(Rejection::BadTag);
        }
        Ok(())
    }
}

/// The ID of a session. The store creates it when the session is opened, and never uses it again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct SessionId(pub u64);

impl SessionId {
    /// Stands for no session, and marks a resubmitted rolled-back command: see [`Tag::of_rolled_back`].
    pub const ROLLED_BACK: Self = Self(u64::MAX);
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

/// An operation on the store.
// Logs store the variants by position, so each of them stays.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Op {
    /// Sets `key` to `value`, and makes it permanent.
    Set {
        /// The key.
        key: Bytes,
        /// The new value.
        value: Bytes,
    },
    /// Deletes `key`, if it exists.
    Delete {
        /// The key.
        key: Bytes,
    },
    /// Sets or deletes `key`, if its current value is as expected. A key that has a deadline keeps it.
    CompareAndSwap {
        /// The key.
        key: Bytes,
        /// The expected value or revision.
        expected: Expected,
        /// The new value; `None` deletes the key.
        new: Option<Bytes>,
    },
    /// Opens a session.
    OpenSession {
        /// The TTL after the last use, in cluster time. The store adjusts it to the range
        /// in [`Limits`](crate::Limits) and returns the granted value.
        ttl_ms: u64,
    },
    /// Keeps a session open: its TTL starts again.
    KeepAlive {
        /// The session.
        session: SessionId,
    },
    /// Closes a session and deletes its stored responses.
    CloseSession {
        /// The session.
        session: SessionId,
    },
    /// Closes expired sessions. The leader proposes it for the result of [`sessions_due`](crate::Store::sessions_due).
    /// When the entry is applied, the store checks each session again, so a session that was used in the meantime stays
    /// open.
    ExpireSessions {
        /// The sessions; at most [`EXPIRE_MAX`](crate::EXPIRE_MAX).
        sessions: Vec<SessionId>,
        /// The cluster time when the leader searched for expired sessions. A session is closed only
        /// if it was expired at this time and at the time of the entry.
        at: ClusterTime,
    },
    /// Acquires, extends or releases a lock. Releases before format 3 cannot read it.
    Lock(LockOp),
    /// Executes `then` if all keys are as expected, and `otherwise` if not. All changes have the same revision, and
    /// readers see all of them or none. Releases before format 3 cannot read it.
    Txn {
        /// The conditions.
        conditions: Vec<Condition>,
        /// Sets, deletes and compare-and-swaps, of different keys. If there are several, the responses to
        /// compare-and-swaps contain no items, from format 4 on.
        ///
        /// From format 4 on, one command for the state machine of the program can stand here instead, if all
        /// conditions are locks.
        then: Vec<Self>,
        /// As `then`.
        otherwise: Vec<Self>,
    },
    /// A command for the state machine of the program. Releases before it cannot read it.
    StateMachine(StateMachineOp),
    /// Sets `key` to `value`, as [`Set`](Self::Set) does. From then on the key ends with the session: it is deleted
    /// when the session is closed or expires. A later write by another operation makes the key permanent. This also
    /// renews the session. Releases before format 4 cannot read it.
    Keep {
        /// The session. It may have at most [`SESSION_KEYS_MAX`](crate::SESSION_KEYS_MAX) keys.
        session: SessionId,
        /// The key.
        key: Bytes,
        /// The new value.
        value: Bytes,
    },
    /// Sets `key` to `value`, and starts its TTL. The store refuses it before the first
    /// [`ExpireKeys`](Self::ExpireKeys).
    SetWithTtl {
        /// The key.
        key: Bytes,
        /// The new value.
        value: Bytes,
        /// The TTL, from 1 to [`KEY_TTL_MS_MAX`](crate::KEY_TTL_MS_MAX).
        ttl_ms: u64,
    },
    /// Sets `key`, if its current value is as expected. The key keeps its deadline, or gets one if it has none.
    /// Otherwise as [`SetWithTtl`](Self::SetWithTtl).
    SwapWithTtl {
        /// The key.
        key: Bytes,
        /// The expected value or revision.
        expected: Expected,
        /// The new value.
        value: Bytes,
        /// The TTL of a key without a deadline.
        ttl_ms: u64,
    },
    /// Deletes those of `keys` that are overdue. Only a leader proposes it, and the first one activates keys with a
    /// TTL.
    ExpireKeys {
        /// The keys; at most [`EXPIRE_MAX`](crate::EXPIRE_MAX).
        keys: Vec<Bytes>,
        /// The leader's wall clock as Unix time, if it has one. A later leader measures downtime against it.
        wall_ms: Option<u64>,
        /// Time that has passed although the log's time doesn't show it. All deadlines come closer by this much.
        downtime_ms: u64,
    },
}

/// A change of one key, as an operation asks for it.
#[derive(Debug, Clone, Copy)]
pub struct KeyWrite<'a> {
    /// The key.
    pub key: &'a Bytes,
    /// The value or revision that the key must have.
    pub expected: Option<&'a Expected>,
    /// The new value; `None` deletes the key.
    pub value: Option<&'a Bytes>,
}

impl KeyWrite<'_> {
    /// The size of the key and the values.
    pub(crate) fn bytes(self) -> usize {
        let Self { key, expected, value } = self;
        key.len() + expected.map_or(0, Expected::bytes) + value.map_or(0, Bytes::len)
    }
}

/// Sets `key`, permanently or with a TTL.
#[must_use]
pub fn set_op(key: Bytes, value: Bytes, ttl: Option<Duration>) -> Op {
    match ttl {
        Some(ttl) => Op::SetWithTtl { key, value, ttl_ms: millis(ttl) },
        None => Op::Set { key, value },
    }
}

/// Sets `key` if it is as expected. It gets `ttl` only if the swap creates it, so that an existing key lives as long as
/// before.
#[must_use]
pub fn swap_op(key: Bytes, expected: Expected, value: Bytes, ttl: Option<Duration>) -> Op {
    let creates_key = matches!(expected, Expected::Absent | Expected::Revision(Revision::ZERO))
        || mutant!("update-restarts-ttl");
    match ttl.map(millis) {
        // The store rejects an invalid TTL, so that the mistake shows whether or not the key exists.
        Some(ttl_ms) if creates_key || check_key_ttl(ttl_ms).is_err() => {
            Op::SwapWithTtl { key, expected, value, ttl_ms }
        }
        _ => Op::CompareAndSwap { key, expected, new: Some(value) },
    }
}

impl Op {
    /// A short name for logs and spans, such as `set` or `try_lock`.
    #[must_use]
    pub const fn label(&self) -> &'static str {
        match self {
            Self::Set { .. } | Self::SetWithTtl { .. } => "set",
            Self::Delete { .. } => "delete",
            Self::CompareAndSwap { .. } | Self::SwapWithTtl { .. } => "compare_and_swap",
            Self::Txn { .. } => "transaction",
            Self::Keep { .. } => "keep",
            Self::ExpireKeys { .. } => "expire_keys",
            Self::StateMachine(_) => "execute",
            Self::Lock(LockOp::Extend { .. } | LockOp::ExtendCall { .. }) => "extend_lock",
            Self::Lock(LockOp::Release { .. } | LockOp::ReleaseCall { .. }) => "release_lock",
            Self::Lock(_) => "try_lock",
            Self::OpenSession { .. }
            | Self::KeepAlive { .. }
            | Self::CloseSession { .. }
            | Self::ExpireSessions { .. } => "session",
        }
    }

    /// Whether the operation can give a key a deadline.
    #[must_use]
    pub fn has_ttl(&self) -> bool {
        self.keys_with_ttl().next().is_some()
    }

    /// The keys to which the operation can give a deadline.
    pub(crate) fn keys_with_ttl(&self) -> impl Iterator<Item = &Bytes> {
        self.parts().filter_map(|op| match op {
            Self::SetWithTtl { key, .. } | Self::SwapWithTtl { key, .. } => Some(key),
            _ => None,
        })
    }

    /// Whether the operation can change a key.
    #[must_use]
    pub const fn changes_a_key(&self) -> bool {
        self.changes_one_key() || matches!(self, Self::Txn { .. })
    }

    /// Whether the operation sets, deletes, or compares and swaps one key.
    pub(crate) const fn changes_one_key(&self) -> bool {
        self.key_write().is_some()
    }

    /// The command for the state machine of the program, if this is one, perhaps under a lock.
    #[must_use]
    pub const fn state_machine_op(&self) -> Option<&StateMachineOp> {
        match self {
            Self::StateMachine(op) => Some(op),
            Self::Txn { then, .. } => match then.as_slice() {
                [Self::StateMachine(op)] => Some(op),
                _ => None,
            },
            _ => None,
        }
    }

    /// The change of a key, if the operation sets, deletes, or compares and swaps one.
    #[must_use]
    pub const fn key_write(&self) -> Option<KeyWrite<'_>> {
        let (key, expected, value) = match self {
            Self::Set { key, value }
            | Self::Keep { key, value, .. }
            | Self::SetWithTtl { key, value, .. } => (key, None, Some(value)),
            Self::SwapWithTtl { key, expected, value, .. } => (key, Some(expected), Some(value)),
            Self::Delete { key } => (key, None, None),
            Self::CompareAndSwap { key, expected, new } => (key, Some(expected), new.as_ref()),
            Self::OpenSession { .. }
            | Self::KeepAlive { .. }
            | Self::CloseSession { .. }
            | Self::ExpireSessions { .. }
            | Self::ExpireKeys { .. }
            | Self::Lock(_)
            | Self::Txn { .. }
            | Self::StateMachine(_) => return None,
        };
        Some(KeyWrite { key, expected, value })
    }

    /// The changes of keys that the operation may make.
    fn key_writes(&self) -> impl Iterator<Item = KeyWrite<'_>> {
        self.parts().filter_map(Self::key_write)
    }

    /// The operations in both branches of a transaction, or else this one.
    fn parts(&self) -> impl Iterator<Item = &Self> {
        let alternatives: [&[Self]; 2] = match self {
            Self::Txn { then, otherwise, .. } => [then, otherwise],
            op => [std::slice::from_ref(op), &[]],
        };
        alternatives.into_iter().flatten()
    }

    /// Checks that the operation changes no [reserved](crate::is_reserved) key or lock. The store itself accepts
    /// such an operation, because quorate uses them like others.
    ///
    /// # Errors
    ///
    /// [`Rejection::Reserved`].
    pub fn check_reserved(&self) -> Result<(), Rejection> {
        match self {
            Self::Txn { then, otherwise, .. } => {
                for op in then.iter().chain(otherwise) {
                    op.check_reserved()?;
                }
                Ok(())
            }
            Self::Lock(op) if op.name().is_some_and(|name| is_reserved(name)) => {
                Err(Rejection::Reserved)
            }
            _ if self.key_write().is_some_and(|write| is_reserved(write.key)) => {
                Err(Rejection::Reserved)
            }
            _ => Ok(()),
        }
    }

    /// The keys that the operation may set, with their new values.
    pub fn puts(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.key_writes().filter_map(|write| Some((write.key, write.value?)))
    }

    /// The size of the keys and values, if the operation changes keys.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key_writes().map(KeyWrite::bytes).sum()
    }

    /// The lowest format that has the operation. Releases that read only earlier formats cannot decode it, or
    /// refuse it. [Keys with a TTL](Self::has_ttl) also need an activation of their own.
    #[must_use]
    pub fn format(&self) -> u32 {
        match self {
            Self::Keep { .. }
            | Self::SetWithTtl { .. }
            | Self::SwapWithTtl { .. }
            | Self::ExpireKeys { .. } => 4,
            Self::Lock(op) => op.format(),
            Self::StateMachine(_) => 3,
            Self::Txn { .. } if self.state_machine_op().is_some() => 4,
            Self::Txn { then, otherwise, .. } => {
                then.iter().chain(otherwise).map(Self::format).fold(3, u32::max)
            }
            Self::Set { .. }
            | Self::Delete { .. }
            | Self::CompareAndSwap { .. }
            | Self::OpenSession { .. }
            | Self::KeepAlive { .. }
            | Self::CloseSession { .. }
            | Self::ExpireSessions { .. } => 2,
        }
    }

    /// Whether a client opens, renews or closes a session with this operation.
    #[must_use]
    pub const fn is_session_op(&self) -> bool {
        matches!(
            self,
            Self::OpenSession { .. } | Self::KeepAlive { .. } | Self::CloseSession { .. }
        )
    }

    /// A digest of the operation. It detects a sequence number that is reused for a different operation.
    pub(crate) fn fingerprint(&self) -> u64 {
        let digest = Digest::new("op");
        match self {
            Self::Set { key, value } => digest.word(1).bytes(key).bytes(value),
            Self::Delete { key } => digest.word(2).bytes(key),
            Self::CompareAndSwap { key, expected, new } => {
                let digest = expected.digest(digest.word(3).bytes(key));
                match new {
                    None => digest.word(0),
                    Some(value) => digest.word(1).bytes(value),
                }
            }
            Self::OpenSession { ttl_ms } => digest.word(4).word(*ttl_ms),
            Self::KeepAlive { session } => digest.word(5).word(session.0),
            Self::CloseSession { session } => digest.word(6).word(session.0),
            Self::ExpireSessions { sessions, at } => {
                sessions.iter().fold(digest.word(7).word(at.0), |digest, id| digest.word(id.0))
            }
            Self::Lock(op) => op.digest(digest.word(8)),
            Self::Txn { conditions, then, otherwise } => {
                let digest = digest.word(9).word(conditions.len() as u64).word(then.len() as u64);
                let digest = conditions.iter().fold(digest, |digest, condition| match condition {
                    Condition::Key { key, expected } => expected.digest(digest.word(1).bytes(key)),
                    Condition::Lock { name, ticket } => digest.word(2).bytes(name).word(ticket.0),
                });
                let ops = then.iter().chain(otherwise);
                ops.fold(digest, |digest, op| digest.word(op.fingerprint()))
            }
            Self::StateMachine(op) => op.digest(digest.word(10)),
            Self::Keep { session, key, value } => {
                digest.word(11).word(session.0).bytes(key).bytes(value)
            }
            Self::SetWithTtl { key, value, ttl_ms } => {
                digest.word(12).bytes(key).bytes(value).word(*ttl_ms)
            }
            Self::SwapWithTtl { key, expected, value, ttl_ms } => {
                expected.digest(digest.word(13).bytes(key)).bytes(value).word(*ttl_ms)
            }
            // It never has a tag.
            Self::ExpireKeys { .. } => digest.word(14),
        }
        .finish()
    }
}

/// The condition of a compare-and-swap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expected {
    /// The key does not exist.
    Absent,
    /// The key has this value.
    Value(Bytes),
    /// The last change of the key was this revision. Zero means that the key does not exist, as in
    /// etcd.
    Revision(Revision),
}

impl Condition {
    pub(crate) const fn is_lock(&self) -> bool {
        matches!(self, Self::Lock { .. })
    }

    /// The size of the keys and values.
    pub(crate) const fn bytes(&self) -> usize {
        match self {
            Self::Key { key, expected } => key.len() + expected.bytes(),
            Self::Lock { name, .. } => name.len(),
        }
    }
}

impl Expected {
    /// Whether a key that doesn't exist meets the condition.
    pub(crate) const fn is_absent(&self) -> bool {
        matches!(self, Self::Absent | Self::Revision(Revision::ZERO))
    }

    const fn bytes(&self) -> usize {
        match self {
            Self::Value(value) => value.len(),
            Self::Absent | Self::Revision(_) => 0,
        }
    }

    fn digest(&self, digest: Digest) -> Digest {
        match self {
            Self::Absent => digest.word(1),
            Self::Value(value) => digest.word(2).bytes(value),
            Self::Revision(revision) => digest.word(3).word(revision.0),
        }
    }
}

/// A condition of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Condition {
    /// A key is as expected.
    Key {
        /// The key.
        key: Bytes,
        /// Its expected value or revision.
        expected: Expected,
    },
    /// A lock is held under this ticket. Otherwise the whole transaction is refused: a caller that has
    /// lost its lock must not execute `otherwise` either.
    Lock {
        /// The name of the lock.
        name: Bytes,
        /// The ticket.
        ticket: FencingToken,
    },
}
