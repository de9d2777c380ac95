//! The API for rolled-back writes: list them, write them again, or discard them.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Entry, LogId};
use quorate_dist_state::Error;
use quorate_kv::{Answer, Command, Failure, NotDone, Rejection, Request, Tag, UnknownOutcome};
use quorate_machine::internal::command;
use quorate_replication::ConsistencyLevel;

use crate::runtime::inner::Inner;

/// The rolled-back writes of one node: entries that were in its log until another leader's entries
/// replaced them. Other nodes may hold further ones.
///
/// Among them are writes that only a lost leader had on disk, including acknowledged
/// [`Eventual`](ConsistencyLevel::Eventual) ones, and writes with an unknown outcome. A former leader leaves out
/// a plain `set` without a session if it knows that it never acknowledged it.
///
/// Unless they say otherwise, the methods are cancel safe, and fail only with [`Stopping`](Failure::Stopping) if the
/// node is stopping.
#[derive(Debug, Clone)]
pub struct RolledBackWrites {
    inner: Arc<Inner>,
}

/// Writes that were rolled back together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RolledBackBatch {
    /// The id of the batch at this node.
    pub id: LogId,
    /// The writes in log order.
    pub writes: Vec<RolledBackWrite>,
}

/// A rolled-back write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RolledBackWrite {
    /// Its former log entry.
    pub log_id: LogId,
    /// Its command.
    pub command: Command,
}

/// The result of writing a batch again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Resubmitted {
    /// The number of writes that were written again. Writes of a session may have taken effect
    /// before.
    pub written: u64,
    /// The number of writes that had taken effect already, and were skipped.
    pub present: u64,
    /// The number of writes that were not written and stay in the batch. They may have taken effect,
    /// because their session has expired or they are too old; or the lock that they need was lost.
    pub in_doubt: u64,
}

impl RolledBackWrites {
    pub(crate) const fn new(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    /// All batches, the oldest first. Writes that were committed after all are not included.
    pub async fn list(&self) -> Result<Vec<RolledBackBatch>, Failure> {
        self.ask(None).await
    }

    /// One batch; `None` if it does not exist, or no longer.
    pub async fn read(&self, id: LogId) -> Result<Option<RolledBackBatch>, Failure> {
        Ok(self.list().await?.into_iter().find(|batch| batch.id == id))
    }

    /// Writes a batch again, in order and within `wait`, and then forgets it. It is kept if some
    /// writes may have taken effect. `None` if it does not exist.
    ///
    /// The writes apply to the current state, so they overwrite newer values. Each takes effect at
    /// most once, even if you call this again, or at another node with the same write.
    ///
    /// # Errors
    ///
    /// The error that interrupted it: call again to continue.
    ///
    /// # Cancel safety
    ///
    /// Safe: call again to continue.
    pub async fn resubmit(&self, id: LogId, wait: Duration) -> Result<Option<Resubmitted>, Error> {
        let Some(batch) = self.read(id).await? else { return Ok(None) };
        let mut done = Resubmitted::default();
        let until = BootClock.now() + wait;
        for RolledBackWrite { log_id, command: Command { tag, op } } in batch.writes {
            let tag = Some(tag.unwrap_or_else(|| Tag::of_rolled_back(log_id)));
            let command = Command { tag, op };
            let level = ConsistencyLevel::Quorum;
            let left = until.since(BootClock.now());
            match self
                .inner
                .calls
                .request(Request::Write { command, level }, left)
                .await
                .into_write_response()
            {
                Ok(_) => done.written += 1,
                Err(NotDone::Failed(Failure::Rejected(Rejection::AlreadyApplied))) => {
                    done.present += 1;
                }
                Err(
                    NotDone::Unknown(UnknownOutcome::Session(_))
                    | NotDone::Failed(Failure::Rejected(Rejection::LockLost)),
                ) => done.in_doubt += 1,
                Err(error) => return Err(error.into()),
            }
        }
        if done.in_doubt == 0 {
            self.ask(Some(id)).await?;
        }
        Ok(Some(done))
    }

    /// Forgets a batch; `false` if it does not exist. A crash right afterwards may bring the batch
    /// back.
    ///
    /// # Cancel safety
    ///
    /// The batch may be forgotten even if the future is dropped.
    pub async fn discard(&self, id: LogId) -> Result<bool, Failure> {
        let is_there = self.read(id).await?.is_some();
        self.ask(Some(id)).await?;
        Ok(is_there)
    }

    async fn ask(&self, settled: Option<LogId>) -> Result<Vec<RolledBackBatch>, Failure> {
        let Answer::Rejected(batches) =
            self.inner.calls.request(Request::Rejected { settled }, WAIT).await
        else {
            return Err(Failure::Stopping);
        };
        let batches = batches.into_iter().map(|batch| RolledBackBatch {
            id: batch.at,
            writes: batch.entries.iter().filter_map(write).collect(),
        });
        Ok(batches.collect())
    }
}

fn write(entry: &Entry) -> Option<RolledBackWrite> {
    Some(RolledBackWrite { log_id: entry.id, command: command(entry)? })
}

/// The node responds in its next turn, so this is ample.
const WAIT: Duration = Duration::from_secs(5);
