//! [`Lossy`]: a link that loses one response after its request has taken effect.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ConsistencyLevel, Unanswered};
use quorate_dist_state as running;
use quorate_dist_state::{Link, LockQueue, QueuePlace, TakeLock, TakenLock, TurnStatus};
use quorate_kv::{
    Command, Failure, Found, LockError, NotDone, Query, ReadLevel, Revision, Seen, UnknownOutcome,
    WriteResponse,
};

use crate::support::forward::forward;

#[derive(Debug, Clone)]
pub(super) struct Lossy<L> {
    link: L,
    /// How many responses arrive before one is lost. Negative if none will be lost.
    before_loss: Arc<AtomicI64>,
}

impl<L> Lossy<L> {
    pub(super) fn new(link: L) -> Self {
        Self { link, before_loss: Arc::new(AtomicI64::new(-1)) }
    }

    pub(super) fn lose_after(&self, responses: i64) {
        self.before_loss.store(responses, Relaxed);
    }

    /// Loses no more responses. Returns whether one was lost.
    pub(super) fn repair(&self) -> bool {
        self.before_loss.swap(-1, Relaxed) < 0
    }

    fn loses(&self) -> bool {
        self.before_loss.fetch_sub(1, Relaxed) == 0
    }
}

impl<L: LockQueue> Link for Lossy<L> {
    type WriteError = L::WriteError;
    type ReadError = L::ReadError;
    type Released = Result<bool, L::WriteError>;
    type Watch = L::Watch;

    forward!(watch, seen, spawn, pools);
    forward!(fn changes(prefix: Bytes, since: Seen) -> running::Changes);

    async fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, L::WriteError> {
        let response = self.link.write(command, level, wait).await;
        if self.loses() {
            Err(NotDone::Unknown(UnknownOutcome::ForwardLost).into())
        } else {
            response
        }
    }

    async fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), L::ReadError> {
        let response = self.link.read(query, level, wait).await;
        if self.loses() { Err(NotDone::Failed(Failure::ForwardLost).into()) } else { response }
    }

    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        match self.before_loss.load(Relaxed) {
            0.. => running::take_lock(self, call).await,
            _ => self.link.take_lock(call).await,
        }
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        let response = self.link.changed(prefix, seen, wait).await;
        if self.loses() { Err(Unanswered::Unknown("lost".to_owned())) } else { response }
    }

    fn released(result: Result<bool, L::WriteError>) -> Self::Released {
        result
    }
}

impl<L: LockQueue> LockQueue for Lossy<L> {
    async fn turn(&self, place: &QueuePlace, wait: Duration) -> Result<TurnStatus, LockError> {
        let response = self.link.turn(place, wait).await;
        if self.loses() { Ok(TurnStatus::Interrupted) } else { response }
    }

    fn lock_error(error: L::WriteError) -> LockError {
        L::lock_error(error)
    }
}
