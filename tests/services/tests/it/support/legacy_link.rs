//! [`Legacy`]: a wrapper that forwards the deprecated methods of `Link` instead of `pools`.
#![allow(deprecated, reason = "superseded calls must keep working")]

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Asked, BoxFuture, ConsistencyLevel, NodeId, Unanswered};
use quorate_dist_state::running::{Link, TakeLock, TakenLock};
use quorate_dist_state::{Command, Found, LockError, Query, Ran, ReadLevel, Revision, Seen};

#[derive(Debug, Clone)]
pub(crate) struct Legacy<L>(pub(crate) L);

impl<L: Link> Link for Legacy<L> {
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
        self.0.write(command, level, wait).await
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

    fn is_healthy(&self) -> bool {
        self.0.is_healthy()
    }

    fn drain_grace(&self) -> Duration {
        self.0.drain_grace()
    }

    fn begin_stop(&self) {
        self.0.begin_stop();
    }

    fn is_stopping(&self) -> bool {
        self.0.is_stopping()
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        self.0.stopping()
    }

    fn delay_stop(&self, max: Duration) -> Box<dyn Send> {
        self.0.delay_stop(max)
    }

    fn stop(&self) -> Asked<'_, ()> {
        self.0.stop()
    }

    fn has_stopped(&self) -> bool {
        self.0.has_stopped()
    }

    fn stopped(&self) -> Asked<'_, ()> {
        self.0.stopped()
    }
}
