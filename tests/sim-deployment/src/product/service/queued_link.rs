//! [`Queued`]: a link whose writes wait for a moment before they leave the process.
//!
//! A real process can be paused after its work has made a write, and before the thread that sends it has run. The simulator
//! pauses a process only while all its tasks wait, so without this link, no pause would ever delay a write.

use std::time::Duration;

use bytes::Bytes;
use quorate::NodeId;
use quorate_core::{ConsistencyLevel, Unanswered};
use quorate_dist_state::{Link, Pools, TakeLock, TakenLock};
use quorate_kv::{Command, Found, LockError, Query, ReadLevel, Revision, Seen, WriteResponse};
use tokio::time::sleep;

#[derive(Debug, Clone)]
pub(super) struct Queued<L>(pub(super) L);

const QUEUED_FOR: Duration = Duration::from_millis(100);

impl<L: Link> Link for Queued<L> {
    type WriteError = L::WriteError;
    type ReadError = L::ReadError;
    type Released = L::Released;
    type Watch = L::Watch;

    /// Dropping the future doesn't take the write out of the queue.
    async fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, L::WriteError> {
        let link = self.0.clone();
        let sender = tokio::spawn(async move {
            sleep(QUEUED_FOR).await;
            link.write(command, level, wait).await
        });
        sender.await.expect("the task ends only with its process")
    }

    async fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), L::ReadError> {
        self.0.read(query, level, wait).await
    }

    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        self.0.take_lock(call).await
    }

    fn watch(&self, prefix: Bytes, seen: Seen) -> L::Watch {
        self.0.watch(prefix, seen)
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        self.0.changed(prefix, seen, wait).await
    }

    fn seen(&self) -> Revision {
        self.0.seen()
    }

    fn released(result: Result<bool, L::WriteError>) -> L::Released {
        L::released(result)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.0.spawn(task);
    }

    fn node_here(&self) -> Option<&NodeId> {
        self.0.node_here()
    }

    fn pools(&self) -> Option<&Pools> {
        self.0.pools()
    }
}
