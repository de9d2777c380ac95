//! The fence: transactions that count only for the newest holder of a lock.

use quorate_lock::Lock;
use tokio_postgres::Transaction;
use tokio_postgres::error::SqlState;

use crate::{number, stored};

/// The statement with which each transaction begins. Its parameters are the two [`arguments`] of the lock.
pub const FENCE: &str = "SELECT quorate_fence($1, $2)";

/// Why a transaction must not go on. It was not committed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FenceError {
    /// Another process has the lock by now. End the work.
    #[error(
        "another process now holds the lock, so the database refuses this one. If the locks have moved to \
         another store, delete the row of the lock in `quorate_fences`"
    )]
    Lost,
    /// The database reported another error.
    #[error("the database did not confirm the lock")]
    Database(#[source] tokio_postgres::Error),
}

impl From<tokio_postgres::Error> for FenceError {
    fn from(error: tokio_postgres::Error) -> Self {
        if error.code() == Some(&SqlState::from_code("QR001")) {
            Self::Lost
        } else {
            Self::Database(error)
        }
    }
}

/// A lock that a database can check.
pub trait Fence {
    /// Makes the rest of `transaction` depend on this lock. Call it first in each transaction that writes.
    ///
    /// # Errors
    ///
    /// [`FenceError::Lost`] if a later holder has written before. Any error ends the transaction.
    fn fence(
        &self,
        transaction: &Transaction<'_>,
    ) -> impl Future<Output = Result<(), FenceError>> + Send;
}

impl<S: Send + Sync> Fence for Lock<S> {
    async fn fence(&self, transaction: &Transaction<'_>) -> Result<(), FenceError> {
        let (name, token) = arguments(self);
        transaction.execute(FENCE, &[&name, &token]).await?;
        Ok(())
    }
}

/// The name and the token of a lock, as parameters of [`FENCE`].
#[must_use]
pub fn arguments<S>(lock: &Lock<S>) -> (String, i64) {
    (stored(lock.name()), number(lock.token().0))
}
