//! [`Lossy`]: a link that loses one response after its request has taken effect.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use quorate_core::{BoxFuture, ConsistencyLevel};
use quorate_dist_state::internal::{LockQueue, QueuePlace, TurnStatus};
use quorate_dist_state::{Error, ErrorKind, Link, LinkWrapper, State};
use quorate_kv::{
    Command, Failure, Found, LockError, Query, ReadLevel, Revision, UnknownOutcome, WriteResponse,
};

use crate::support::backends::lock_queue;

#[derive(Clone)]
pub(super) struct Lossy {
    queue: Arc<dyn LockQueue>,
    /// How many responses arrive before one is lost. Negative if none will be lost.
    before_loss: Arc<AtomicI64>,
}

impl Lossy {
    pub(super) fn new(state: &State) -> Self {
        Self { queue: lock_queue(state), before_loss: Arc::new(AtomicI64::new(-1)) }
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

impl LinkWrapper for Lossy {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        let response = link.write(command, level, wait).await;
        if self.loses() { Err(UnknownOutcome::ForwardLost.into()) } else { response }
    }

    async fn read(
        &self,
        link: &Arc<dyn Link>,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), Error> {
        let response = link.read(query, level, wait).await;
        if self.loses() { Err(Failure::ForwardLost.into()) } else { response }
    }

    async fn changed(
        &self,
        link: &Arc<dyn Link>,
        prefix: &str,
        seen: u64,
        wait: Duration,
    ) -> Result<u64, Error> {
        let response = link.changed(prefix, seen, wait).await;
        if self.loses() { Err(Error::new(ErrorKind::Unknown, "lost")) } else { response }
    }
}

impl LockQueue for Lossy {
    fn turn<'a>(
        &'a self,
        place: &'a QueuePlace,
        wait: Duration,
    ) -> BoxFuture<'a, Result<TurnStatus, LockError>> {
        Box::pin(async move {
            let response = self.queue.turn(place, wait).await;
            if self.loses() { Ok(TurnStatus::Interrupted) } else { response }
        })
    }
}
