//! Transactions: several changes of the shared state at once, under conditions.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::FencingToken;
use quorate_kv::internal::set_op;
use quorate_kv::{Condition, Expected, Op, Reply, Revision};

use super::into_bytes::IntoBytes;
use crate::error::{Error, unexpected};
use crate::state::State;

/// # Transactions on raw keys
impl State {
    /// Begins a transaction on raw keys: up to 128 conditions and changes, 2 MiB in all, and each key changed at most
    /// once. All changes have one revision. For the values of collections, use [`transact`](Self::transact).
    pub fn transaction(&self) -> Transaction {
        Transaction {
            state: self.clone(),
            conditions: Vec::new(),
            then: Vec::new(),
            otherwise: Vec::new(),
            is_otherwise: false,
        }
    }
}

/// Several changes that take effect together or not at all. [`commit`](Self::commit) executes it.
#[derive(Debug)]
#[must_use = "a transaction does nothing until `commit` is called"]
pub struct Transaction {
    state: State,
    conditions: Vec<Condition>,
    then: Vec<Op>,
    otherwise: Vec<Op>,
    is_otherwise: bool,
}

impl Transaction {
    /// Requires that `key` holds `value`.
    pub fn expect(self, key: impl IntoBytes, value: impl IntoBytes) -> Self {
        self.condition(key.into_bytes(), Expected::Value(value.into_bytes()))
    }

    /// Requires that `key` does not exist.
    pub fn expect_absent(self, key: impl IntoBytes) -> Self {
        self.condition(key.into_bytes(), Expected::Absent)
    }

    /// Requires that the last change of `key` was `revision`.
    pub fn expect_revision(self, key: impl IntoBytes, revision: Revision) -> Self {
        self.condition(key.into_bytes(), Expected::Revision(revision))
    }

    /// Requires that `ticket` holds the lock `name`. Otherwise the whole transaction is refused with
    /// [`LockLost`](crate::ErrorKind::LockLost).
    pub fn held(mut self, name: impl IntoBytes, ticket: FencingToken) -> Self {
        self.conditions.push(Condition::Lock { name: name.into_bytes(), ticket });
        self
    }

    fn condition(mut self, key: Bytes, expected: Expected) -> Self {
        self.conditions.push(Condition::Key { key, expected });
        self
    }

    /// Sets `key` to `value`.
    pub fn set(self, key: impl IntoBytes, value: impl IntoBytes) -> Self {
        self.op(Op::Set { key: key.into_bytes(), value: value.into_bytes() })
    }

    /// Sets `key` to `value`, and lets it expire after `ttl`, which must be between 1 ms and ten years.
    pub fn set_with_ttl(self, key: impl IntoBytes, value: impl IntoBytes, ttl: Duration) -> Self {
        self.op(set_op(key.into_bytes(), value.into_bytes(), Some(ttl)))
    }

    /// Deletes `key`, if it exists.
    pub fn delete(self, key: impl IntoBytes) -> Self {
        self.op(Op::Delete { key: key.into_bytes() })
    }

    /// The changes after this call take effect if a condition is false.
    pub const fn otherwise(mut self) -> Self {
        self.is_otherwise = true;
        self
    }

    fn op(mut self, op: Op) -> Self {
        let ops = if self.is_otherwise { &mut self.otherwise } else { &mut self.then };
        ops.push(op);
        self
    }

    /// Executes the transaction.
    ///
    /// # Errors
    ///
    /// As [`State::set`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the transaction may or may not take effect.
    pub async fn commit(self) -> Result<Committed, Error> {
        let Self { state, conditions, then, otherwise, .. } = self;
        match state.run(Op::Txn { conditions, then, otherwise }).await? {
            Reply::Txn { succeeded, .. } => Ok(Committed { succeeded }),
            other => Err(unexpected(&other)),
        }
    }
}

/// The result of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "the changes took effect only if `succeeded` is true"]
#[non_exhaustive]
pub struct Committed {
    /// Whether all conditions were true. If not, only the changes after `otherwise` took effect.
    pub succeeded: bool,
}
