//! Fencing: the database commits a transaction only if it comes from the newest holder of a lock.

use quorate_core::{LockService, Unanswered};
use quorate_lock::Lock;
use tokio_postgres::{Client, Transaction};

use crate::connection::param;
use crate::sql_values::{bigint, escape};

/// The statement with which each transaction begins. Its parameters are the two [`arguments`] of the lock.
pub const FENCE: &str = "SELECT quorate_fence($1, $2)";

/// The statement that claims a lock, outside of any transaction. Its parameters are the three [`claim_arguments`].
pub const CLAIM: &str = "CALL quorate_claim_first($1, $2, $3)";

/// Why a transaction must not continue. It was not committed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FenceError {
    /// Another process now holds the lock. Stop the work.
    #[error(
        "another process now holds the lock, so the database refuses this one. If the locks have moved to \
         another store, delete the row of the lock in `quorate_fences`"
    )]
    Lost,
    /// The fence has seen the tokens of another lock store, such as an earlier cluster, which may still be running.
    #[error(
        "the database has seen this lock with the tokens of another store. Once that store is gone, delete the row \
         of the lock in `quorate_fences`"
    )]
    OtherStore,
    /// An open transaction has blocked the fence for 3 s. The text names its process and role.
    #[error("{0}")]
    Blocked(String),
    /// The store of the lock did not respond.
    #[error("cannot claim the lock: {0}")]
    LockStore(#[from] Unanswered),
    /// The database reported another error.
    #[error("the database did not confirm the lock")]
    Database(#[source] tokio_postgres::Error),
}

impl From<tokio_postgres::Error> for FenceError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(reported) = error.as_db_error() else { return Self::Database(error) };
        match reported.code().code() {
            "QR001" => Self::Lost,
            "QR002" => Self::OtherStore,
            "QR003" => {
                let hint = reported.hint().unwrap_or_default();
                Self::Blocked(format!("{}. {hint}", reported.message()))
            }
            _ => Self::Database(error),
        }
    }
}

/// A lock that a database can check.
pub trait Fence {
    /// Makes the rest of `transaction` depend on this lock. Call it first in each transaction that writes.
    ///
    /// Without a [`Claim`], the first fence claims the lock, and a second transaction fails while that one is still
    /// open.
    ///
    /// # Errors
    ///
    /// [`FenceError::Lost`] if a later holder has claimed the lock or written. Any error ends the transaction.
    fn fence(
        &self,
        transaction: &Transaction<'_>,
    ) -> impl Future<Output = Result<(), FenceError>> + Send;
}

impl<S: Send + Sync> Fence for Lock<S> {
    async fn fence(&self, transaction: &Transaction<'_>) -> Result<(), FenceError> {
        let (name, token) = arguments(self);
        transaction.execute_typed(FENCE, &[param(&name), param(&token)]).await?;
        Ok(())
    }
}

/// The name and the token of a lock, as parameters of [`FENCE`].
#[must_use]
pub fn arguments<S>(lock: &Lock<S>) -> (String, i64) {
    (escape(lock.name()), bigint(lock.token().0))
}

/// A lock that can shut out its earlier holders before its work begins.
pub trait Claim {
    /// Commits this lock's token to the database. From then on, no fenced transaction of an earlier holder can commit,
    /// so whatever you read is final. Call it once, right after you have acquired the lock.
    ///
    /// Jobs and primaries whose locks are in the same database are claimed for you.
    ///
    /// # Errors
    ///
    /// [`FenceError`]. Do not begin the work.
    ///
    /// # Cancel safety
    ///
    /// Safe: claim again.
    fn claim(&self, client: &Client) -> impl Future<Output = Result<(), FenceError>> + Send;
}

impl<S: LockService> Claim for Lock<S> {
    async fn claim(&self, client: &Client) -> Result<(), FenceError> {
        let (name, token, store) = claim_arguments(self).await?;
        client.execute_typed(CLAIM, &[param(&name), param(&token), param(&store)]).await?;
        Ok(())
    }
}

/// The name, the token and the store of a lock, as parameters of [`CLAIM`]. It fails if the lock's store doesn't respond.
pub async fn claim_arguments<S: LockService>(
    lock: &Lock<S>,
) -> Result<(String, i64, String), Unanswered> {
    let (name, token) = arguments(lock);
    Ok((name, token, String::from_utf8_lossy(&lock.store_id().await?).into_owned()))
}
