//! Transactions: several changes of the shared state at once, under conditions.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::FencingToken;

use super::Commands;
use super::into_key::IntoKey;
use crate::protocol::command::{Condition, Expected, Op, set_op};
use crate::protocol::item::Revision;
use crate::protocol::reply::Reply;

/// Several changes that take effect together or not at all. [`commit`](Self::commit) executes it.
#[derive(Debug)]
#[must_use = "a transaction does nothing until `commit` is called"]
pub struct Transaction<S> {
    state: S,
    conditions: Vec<Condition>,
    then: Vec<Op>,
    otherwise: Vec<Op>,
    is_otherwise: bool,
}

impl<S: Commands> Transaction<S> {
    /// An empty transaction on `state`.
    pub const fn new(state: S) -> Self {
        Self {
            state,
            conditions: Vec::new(),
            then: Vec::new(),
            otherwise: Vec::new(),
            is_otherwise: false,
        }
    }

    /// Requires that `key` holds `value`.
    pub fn expect<M>(self, key: impl IntoKey<M>, value: impl Into<Bytes>) -> Self {
        self.condition(key.into_key(), Expected::Value(value.into()))
    }

    /// Requires that `key` does not exist.
    pub fn expect_absent<M>(self, key: impl IntoKey<M>) -> Self {
        self.condition(key.into_key(), Expected::Absent)
    }

    /// Requires that the last change of `key` was `revision`.
    pub fn expect_revision<M>(self, key: impl IntoKey<M>, revision: Revision) -> Self {
        self.condition(key.into_key(), Expected::Revision(revision))
    }

    /// Requires that `ticket` holds the lock `name`. Otherwise the whole transaction is refused with
    /// [`LockLost`](crate::Rejection::LockLost).
    pub fn held(mut self, name: impl Into<Bytes>, ticket: FencingToken) -> Self {
        self.conditions.push(Condition::Lock { name: name.into(), ticket });
        self
    }

    fn condition(mut self, key: Bytes, expected: Expected) -> Self {
        self.conditions.push(Condition::Key { key, expected });
        self
    }

    /// Sets `key` to `value`.
    pub fn set<M>(self, key: impl IntoKey<M>, value: impl Into<Bytes>) -> Self {
        self.op(Op::Set { key: key.into_key(), value: value.into() })
    }

    /// Sets `key` to `value`, and lets it expire after `ttl`, which must be between 1 ms and ten years.
    pub fn set_with_ttl<M>(
        self,
        key: impl IntoKey<M>,
        value: impl Into<Bytes>,
        ttl: Duration,
    ) -> Self {
        self.op(set_op(key.into_key(), value.into(), Some(ttl)))
    }

    /// Deletes `key`, if it exists.
    pub fn delete<M>(self, key: impl IntoKey<M>) -> Self {
        self.op(Op::Delete { key: key.into_key() })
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
    /// As the writes of `S`: `Failed` guarantees that nothing was changed, `Unknown` does not.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the transaction may or may not take effect.
    pub async fn commit(self) -> Result<Committed, S::Error> {
        let Self { state, conditions, then, otherwise, .. } = self;
        match state.execute(Op::Txn { conditions, then, otherwise }).await? {
            Reply::Txn { succeeded, .. } => Ok(Committed { succeeded }),
            other => Err(S::unexpected(&other)),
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
