//! The entry point for raw transactions, and how a [`State`] executes the [`Commands`] of transactions and lock services.

use quorate_core::Unanswered;
use quorate_kv::{Command, Commands, Found, Op, Query, ReadLevel, Reply, Transaction};

use crate::link::Link;
use crate::state::{State, unexpected};

/// # Transactions on raw keys
impl<L: Link> State<L> {
    /// Begins a transaction on raw keys: up to 128 conditions and changes, 2 MiB in all, and each key changed at most
    /// once. All changes have one revision. For the values of collections, use [`transact`](Self::transact).
    pub fn transaction(&self) -> Transaction<Self> {
        Transaction::new(self.clone())
    }
}

impl<L: Link> Commands for State<L> {
    type Error = L::WriteError;

    async fn execute(&self, op: Op) -> Result<Reply, L::WriteError> {
        let command = Command { tag: None, op };
        let ran = match command.op {
            Op::Txn { .. } => self.write(command).await,
            // Jobs and failover write reserved keys.
            _ => self.write_any(command).await,
        };
        ran.map(|ran| ran.reply)
    }

    async fn find(&self, query: Query) -> Result<Found, Unanswered> {
        let level = if self.finds_locally { ReadLevel::Local } else { ReadLevel::Linearizable };
        // These are quorate's own reads, so they take no scope.
        let (found, _) =
            self.read_under(self.own_fence(), query, level).await.map_err(Into::into)?;
        Ok(found)
    }

    fn unexpected(reply: &Reply) -> L::WriteError {
        unexpected(reply)
    }
}
