//! The limits of keys, values, transactions, locks, sessions and pages.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::internal::limit;
use serde::{Deserialize, Serialize};

use super::command::{Condition, Expected, KeyWrite, Op};
use super::lock_op::LockOp;
use super::reply::{LimitKind, Rejection};
use super::state_machine::StateMachineOp;
use crate::digest::Digest;

/// The largest number of conditions and operations in a transaction.
pub const TXN_MAX: usize = 128;

/// The largest size of all keys and values in a transaction.
pub const TXN_BYTES_MAX: u64 = 2 << 20;

/// The largest number of keys in a [`Query::GetMany`](crate::Query::GetMany).
pub const GET_MANY_MAX: usize = 1_000;

/// The default of [`Limits::value_bytes_max`].
pub const VALUE_BYTES_MAX: usize = 1 << 20;

/// The cap on the size of a shared state that stores no other. Older releases have the same, so it never changes.
pub const STATE_BYTES_DEFAULT: u64 = 512 << 20;

/// The largest number of sessions in one [`Op::ExpireSessions`], and of keys in one [`Op::ExpireKeys`].
pub const EXPIRE_MAX: usize = 1_024;

/// The longest TTL of a key, in milliseconds: ten years with their leap days.
pub const KEY_TTL_MS_MAX: u64 = 3_653 * 24 * 60 * 60 * 1_000;

/// The shortest TTL of a lock, in milliseconds.
pub const LOCK_TTL_MS_MIN: u64 = 100;

/// The longest TTL of a lock, and the longest wait for one, in milliseconds: 24 hours.
pub const LOCK_TTL_MS_MAX: u64 = 24 * 60 * 60 * 1_000;

/// The largest number of tickets, of holders and waiters together. One log entry ends all that are due, so tens of
/// thousands that expire at once pause the nodes for a second or more.
pub const TICKETS_MAX: usize = 100_000;

/// The largest number of calls that share a ticket.
pub const CALLS_MAX: usize = 1_024;

/// The largest number of keys that end with one session.
pub const SESSION_KEYS_MAX: usize = 1_024;

/// The number of commands that a session may have above its highest acknowledged number.
pub const SEQ_WINDOW: u64 = 256;

/// The size limits of a store. They are part of the replicated state.
///
/// All replicas must refuse the same commands, so all stores of a cluster must start with equal limits, and the limits
/// are part of the image and of the digest. A node can have lower limits for its own clients: it checks them with
/// [`check`](Self::check) before it proposes a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The largest key. Default: 4 KiB.
    pub key_bytes_max: u64,
    /// The largest value. Default: 1 MiB.
    pub value_bytes_max: u64,
    /// The largest number of open sessions. Default: 100,000.
    pub sessions_max: u64,
    /// The shortest TTL of a session. Default: 1 s.
    pub session_ttl_ms_min: u64,
    /// The longest TTL of a session. Default: 24 h.
    pub session_ttl_ms_max: u64,
    /// The total size of the values in stored responses, over all sessions. A response beyond the limit is returned but
    /// not stored, so a retry gets [`Rejection::SeqForgotten`]. Default: 64 MiB.
    pub answer_bytes_max: u64,
    /// The largest number of items in a page. Default: 1,000.
    pub page_items_max: u64,
    /// The largest size of the keys and values in a page. A page has at least one item, of any
    /// size. Default: 2 MiB.
    pub page_bytes_max: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            key_bytes_max: 4 << 10,
            value_bytes_max: VALUE_BYTES_MAX as u64,
            sessions_max: limit("small-sessions", 100_000, 64),
            session_ttl_ms_min: 1_000,
            session_ttl_ms_max: 24 * 60 * 60 * 1_000,
            answer_bytes_max: 64 << 20,
            page_items_max: 1_000,
            page_bytes_max: 2 << 20,
        }
    }
}

impl Limits {
    /// Checks the sizes in `op`. Call it before you propose the command, to keep a useless entry out of the log. The
    /// store checks again when it applies the command, by the rules of its format.
    ///
    /// # Errors
    ///
    /// [`Rejection::TooLarge`] with the first exceeded limit; [`Rejection::NoKey`] for an empty
    /// key.
    pub fn check(&self, op: &Op) -> Result<(), Rejection> {
        self.check_in(4, op)
    }

    /// Checks the sizes in `op` by the rules of `format`.
    pub(crate) fn check_in(&self, format: u32, op: &Op) -> Result<(), Rejection> {
        match op {
            Op::Set { key, value } | Op::Keep { key, value, .. } => {
                self.check_own_key(key).and_then(|()| self.check_value(value))
            }
            Op::Delete { key } => self.check_own_key(key),
            Op::CompareAndSwap { key, expected, new } => {
                self.check_expected(key, expected)?;
                new.as_ref().map_or(Ok(()), |value| self.check_value(value))
            }
            Op::SetWithTtl { key, value, ttl_ms } => {
                self.check_own_key(key)?;
                self.check_value(value)?;
                check_key_ttl(*ttl_ms)
            }
            Op::SwapWithTtl { key, expected, value, ttl_ms } => {
                self.check_expected(key, expected)?;
                self.check_value(value)?;
                check_key_ttl(*ttl_ms)
            }
            Op::ExpireKeys { keys, .. } => at_most(LimitKind::Keys, keys.len(), EXPIRE_MAX as u64),
            Op::ExpireSessions { sessions, .. } => {
                at_most(LimitKind::Sessions, sessions.len(), EXPIRE_MAX as u64)
            }
            Op::Lock(op) => self.check_lock(op),
            Op::Txn { conditions, then, otherwise } => {
                self.check_txn(format, conditions, then, otherwise)
            }
            Op::StateMachine(op) => self
                .check_own_key(op.name().as_bytes())
                .and_then(|()| self.check_value(op.content())),
            Op::OpenSession { .. } | Op::KeepAlive { .. } | Op::CloseSession { .. } => Ok(()),
        }
    }

    fn check_lock(&self, op: &LockOp) -> Result<(), Rejection> {
        match op {
            LockOp::Acquire { name, owner, ttl_ms, wait_ms }
            | LockOp::AcquireCall { name, owner, ttl_ms, wait_ms, .. } => {
                self.check_own_key(name)?;
                self.check_own_key(owner)?;
                let is_possible = (LOCK_TTL_MS_MIN..=LOCK_TTL_MS_MAX).contains(ttl_ms)
                    && *wait_ms <= LOCK_TTL_MS_MAX;
                if is_possible { Ok(()) } else { Err(Rejection::LockTime) }
            }
            other => other.name().map_or(Ok(()), |name| self.check_own_key(name)),
        }
    }

    fn check_txn(
        &self,
        format: u32,
        conditions: &[Condition],
        then: &[Op],
        otherwise: &[Op],
    ) -> Result<(), Rejection> {
        // From format 4 on, lock conditions are counted separately, so that a command may be as large under a lock as
        // without one.
        let counted = || conditions.iter().filter(|condition| format < 4 || !condition.is_lock());
        let uncounted_locks = conditions.len() - counted().count();
        at_most(LimitKind::Txn, uncounted_locks, TXN_MAX as u64)?;
        let size = counted().count() + then.len() + otherwise.len();
        at_most(LimitKind::Txn, size, TXN_MAX as u64)?;
        let writes = then.iter().chain(otherwise).filter_map(Op::key_write);
        let bytes = counted().map(Condition::bytes).chain(writes.map(KeyWrite::bytes)).sum();
        at_most(LimitKind::TxnBytes, bytes, TXN_BYTES_MAX)?;
        for condition in conditions {
            match condition {
                Condition::Key { key, expected } => self.check_expected(key, expected)?,
                Condition::Lock { name, .. } => self.check_own_key(name)?,
            }
        }
        // Stored logs of format 3 must replay without this rule.
        if format >= 4
            && conditions.iter().all(Condition::is_lock)
            && otherwise.is_empty()
            && let [op @ Op::StateMachine(StateMachineOp::Apply { .. })] = then
        {
            return self.check(op);
        }
        for branch in [then, otherwise] {
            let mut keys = BTreeSet::new();
            for op in branch {
                let Some(write) = op.key_write() else { return Err(Rejection::BadTxn) };
                let is_first_write = keys.insert(write.key);
                if !is_first_write {
                    return Err(Rejection::BadTxn);
                }
                self.check(op)?;
            }
        }
        Ok(())
    }

    fn check_expected(&self, key: &[u8], expected: &Expected) -> Result<(), Rejection> {
        self.check_own_key(key)?;
        match expected {
            Expected::Value(value) => self.check_value(value),
            Expected::Absent | Expected::Revision(_) => Ok(()),
        }
    }

    const fn check_own_key(&self, key: &[u8]) -> Result<(), Rejection> {
        if key.is_empty() { Err(Rejection::NoKey) } else { self.check_key(key) }
    }

    /// Checks the size of a key or of a key prefix, for reads.
    ///
    /// # Errors
    ///
    /// [`Rejection::TooLarge`] with the limit.
    pub const fn check_key(&self, key: &[u8]) -> Result<(), Rejection> {
        at_most(LimitKind::Key, key.len(), self.key_bytes_max)
    }

    /// Checks the keys of a [`Query::GetMany`](crate::Query::GetMany).
    pub(crate) fn check_many_keys(&self, keys: &[Bytes]) -> Result<(), Rejection> {
        at_most(LimitKind::Keys, keys.len(), GET_MANY_MAX as u64)?;
        keys.iter().try_for_each(|key| self.check_key(key))?;
        at_most(LimitKind::KeyBytes, keys.iter().map(Bytes::len).sum(), self.page_bytes_max)
    }

    const fn check_value(&self, value: &[u8]) -> Result<(), Rejection> {
        at_most(LimitKind::Value, value.len(), self.value_bytes_max)
    }

    /// The TTL for a session that requested `ttl_ms`.
    pub(crate) const fn granted_ttl_ms(&self, ttl_ms: u64) -> u64 {
        // Not `clamp`, because it panics if the minimum is above the maximum.
        let min = self.session_ttl_ms_min;
        let max = self.session_ttl_ms_max;
        if ttl_ms > max {
            max
        } else if ttl_ms < min {
            min
        } else {
            ttl_ms
        }
    }

    pub(crate) const fn digest(&self, digest: Digest) -> Digest {
        // All fields are named, so that the compiler finds a new limit that is missing here.
        let Self {
            key_bytes_max,
            value_bytes_max,
            sessions_max,
            session_ttl_ms_min,
            session_ttl_ms_max,
            answer_bytes_max,
            page_items_max,
            page_bytes_max,
        } = self;
        digest
            .word(*key_bytes_max)
            .word(*value_bytes_max)
            .word(*sessions_max)
            .word(*session_ttl_ms_min)
            .word(*session_ttl_ms_max)
            .word(*answer_bytes_max)
            .word(*page_items_max)
            .word(*page_bytes_max)
    }
}

pub(super) fn check_key_ttl(ttl_ms: u64) -> Result<(), Rejection> {
    if (1..=KEY_TTL_MS_MAX).contains(&ttl_ms) { Ok(()) } else { Err(Rejection::KeyTtl) }
}

const fn at_most(what: LimitKind, size: usize, limit: u64) -> Result<(), Rejection> {
    let size = size as u64;
    if size > limit { Err(Rejection::TooLarge { what, size, limit }) } else { Ok(()) }
}
