//! [`Bare`]: a link that has only the required methods.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ConsistencyLevel, Unanswered};
use quorate_dist_state::running::{Link, TakeLock, TakenLock};
use quorate_dist_state::{Command, Found, LockError, Op, Query, Ran, ReadLevel, Revision, Seen};

/// It counts the sessions that are opened through it.
#[derive(Debug, Clone)]
pub(crate) struct Bare<L> {
    link: L,
    sessions: Arc<AtomicU32>,
    write_delay: Duration,
}

impl<L> Bare<L> {
    /// The response to each write arrives `write_delay` late.
    pub(crate) fn new(link: L, write_delay: Duration) -> Self {
        Self { link, sessions: Arc::default(), write_delay }
    }

    pub(crate) fn sessions_opened(&self) -> u32 {
        self.sessions.load(Ordering::Relaxed)
    }
}

impl<L: Link> Link for Bare<L> {
    type WriteError = L::WriteError;
    type ReadError = L::ReadError;
    type Released = L::Released;
    type Watch = L::Watch;

    async fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<Ran, L::WriteError> {
        if matches!(command.op, Op::OpenSession { .. }) {
            self.sessions.fetch_add(1, Ordering::Relaxed);
        }
        let ran = self.link.write(command, level, wait).await;
        tokio::time::sleep(self.write_delay).await;
        ran
    }

    async fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), L::ReadError> {
        self.link.read(query, level, wait).await
    }

    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        self.link.take_lock(call).await
    }

    fn watch(&self, prefix: Bytes, seen: Seen) -> L::Watch {
        self.link.watch(prefix, seen)
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        self.link.changed(prefix, seen, wait).await
    }

    fn seen(&self) -> Revision {
        self.link.seen()
    }

    fn released(result: Result<bool, L::WriteError>) -> L::Released {
        L::released(result)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.link.spawn(task);
    }
}
