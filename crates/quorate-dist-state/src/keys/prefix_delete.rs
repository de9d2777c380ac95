//! Deletes all keys with a prefix, in many small transactions. One command for all of them would stall the other writes.

use bytes::Bytes;
use futures_util::future::join_all;
use quorate_kv::{ErrorKind, KeyScan, Listed, Op, Reply, TXN_MAX};

use super::into_bytes::IntoBytes;
use crate::error::{Error, unexpected};
use crate::state::State;

/// # Deleting many raw keys
impl State {
    /// Deletes all keys that begin with `prefix`, however many there are, and returns their number.
    ///
    /// The call is not atomic: readers see the keys go in batches, and a key that is written meanwhile may remain. It is
    /// safe to repeat. The timeout applies to each batch.
    ///
    /// # Errors
    ///
    /// [`Rejected`](ErrorKind::Rejected) if `prefix` is empty. The error is [`Unknown`](ErrorKind::Unknown) if any key may
    /// have been deleted, and otherwise as for [`set`](Self::set).
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, some of the keys may have been deleted.
    pub async fn delete_prefix(&self, prefix: impl IntoBytes + Send) -> Result<u64, Error> {
        let prefix = prefix.into_bytes();
        if prefix.is_empty() {
            let why = "an empty prefix would delete every key: name the prefix that you mean";
            return Err(Error::new(ErrorKind::Rejected, why));
        }
        let state = self.in_scope().with_retries();
        let mut deleted = 0;
        // Boxed, so that the caller's future stays small.
        match Box::pin(state.delete_pages(prefix, &mut deleted)).await {
            Ok(()) => Ok(deleted),
            Err(error) if deleted == 0 => Err(error),
            Err(cause) => Err(Error::new(ErrorKind::Unknown, Interrupted { deleted, cause })),
        }
    }

    /// Deletes each page while it reads the next one.
    async fn delete_pages(&self, prefix: Bytes, deleted: &mut u64) -> Result<(), Error> {
        let scan =
            |after| self.scan(KeyScan { after, keys_only: true, ..KeyScan::of(prefix.clone()) });
        let (mut page, mut last) = scan(None).await?;
        while last.is_some() {
            let (result, next) = tokio::join!(biased; self.delete_page(&page, deleted), scan(last));
            result?;
            (page, last) = next?;
        }
        self.delete_page(&page, deleted).await
    }

    /// Waits for all batches even if one fails, so that `deleted` and the error account for each of them.
    async fn delete_page(&self, page: &[Listed], deleted: &mut u64) -> Result<(), Error> {
        let batches: Vec<_> = page.chunks(TXN_MAX).map(|batch| self.delete_batch(batch)).collect();
        let mut errors = Vec::new();
        for result in join_all(batches).await {
            match result {
                Ok(count) => *deleted += count,
                Err(error) => errors.push(error),
            }
        }
        let worst = errors.into_iter().max_by_key(|error| error.kind() == ErrorKind::Unknown);
        worst.map_or(Ok(()), Err)
    }

    async fn delete_batch(&self, batch: &[Listed]) -> Result<u64, Error> {
        let then = batch.iter().map(|listed| Op::Delete { key: listed.key.clone() }).collect();
        let op = Op::Txn { conditions: Vec::new(), then, otherwise: Vec::new() };
        let is_deleted = |reply: &&Reply| matches!(reply, Reply::Deleted { deleted: true, .. });
        match self.run(op).await? {
            Reply::Txn { replies, .. } => Ok(replies.iter().filter(is_deleted).count() as u64),
            other => Err(unexpected(&other)),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{deleted} keys were deleted, but others may remain, so repeat the call: {cause}")]
struct Interrupted {
    deleted: u64,
    cause: Error,
}
