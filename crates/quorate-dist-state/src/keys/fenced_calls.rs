//! The reads and writes of a handle that has a [`Fence`].

use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, FencingToken, Instant};
use quorate_kv::{
    Command, Failure, Found, NotDone, Op, Query, ReadLevel, Rejection, Reply, Revision, TXN_MAX,
    UnknownOutcome, WriteResponse,
};
use tracing::Span;

use super::sessions::pool::Loan;
use super::writes::writes_user_data;
use crate::error::Error;
use crate::locks::fencing::{Fence, FencingLock};
use crate::state::State;

impl State {
    /// Writes under `fence`. A session recognises a resend by its conditions, so all resends have the same ones. If the
    /// store refuses them after one of the locks was released cleanly, a new write goes without that lock.
    pub(crate) async fn write_fenced(
        &self,
        fence: Option<Fence>,
        command: Command,
        mut loan: Option<Loan>,
        span: &Span,
    ) -> Result<WriteResponse, Error> {
        let deadline = BootClock.now() + self.wait;
        let mut state = self.with_fence(fence);
        loop {
            let response = state.send(command.clone(), loan.take(), span).await;
            let is_refused =
                response.as_ref().is_err_and(|error| error.failure() == Some(&LOCK_LOST));
            if !is_refused || state.all_locks().iter().all(FencingLock::still_counts) {
                return response;
            }
            state.under = state.own_fence();
            state.wait = deadline.since(BootClock.now());
        }
    }

    /// Sends `command` once, with the locks of this handle as its conditions.
    pub(crate) async fn write_with_conditions(
        &self,
        mut command: Command,
        mut wait: Duration,
    ) -> Result<WriteResponse, Error> {
        let locks = self.all_locks().len();
        if locks > TXN_MAX && writes_user_data(&command.op) {
            let why = format!(
                "{locks} locks fence this write, and the limit is {TXN_MAX}: acquire each lock in the task that needs it"
            );
            return Err(Failure::Unsupported(why).into());
        }
        let outlives_lock =
            matches!(command.op, Op::Lock(_) | Op::KeepAlive { .. } | Op::CloseSession { .. });
        let mut is_wrapped = false;
        for (name, ticket) in self.tickets(&mut wait).await? {
            let (fenced, has_wrapped) = command.under_lock(name, ticket);
            command = fenced;
            is_wrapped |= has_wrapped;
        }
        let mut response = tokio::select! {
            biased;
            response = self.write_link(command, wait) => response?,
            _ = self.fence_lost(), if !outlives_lock => return Err(UnknownOutcome::Deadline.into()),
        };
        if is_wrapped && let Reply::Txn { replies, .. } = &mut response.reply {
            response.reply = replies.swap_remove(0);
        }
        Ok(response)
    }

    /// Reads once the earlier holders of `fence` can no longer write.
    pub(crate) async fn read_fenced(
        &self,
        fence: Fence,
        query: Query,
        level: ReadLevel,
    ) -> Result<(Found, Revision), Error> {
        let state = self.with_fence(Some(fence));
        let mut wait = self.wait;
        state.tickets(&mut wait).await?;
        tokio::select! {
            biased;
            found = self.read_link(query, level, wait) => found,
            lost = state.fence_lost() => Err(lost.into()),
        }
    }

    /// The tickets in the shared state that stand for the locks of this handle. Getting them reduces `wait`.
    async fn tickets(&self, wait: &mut Duration) -> Result<Vec<(&Bytes, FencingToken)>, NotDone> {
        let mut tickets = Vec::new();
        for FencingLock { name, ticket, external, .. } in self.all_locks() {
            let Some(external) = external else {
                tickets.push((name, *ticket));
                continue;
            };
            let deadline = BootClock.now() + *wait;
            tokio::select! {
                biased;
                proxy = external.proxy_ticket(self, name, *ticket, *wait) => tickets.push((name, proxy?)),
                lost = self.fence_lost() => return Err(lost),
            }
            *wait = deadline.since(BootClock.now());
        }
        Ok(tickets)
    }

    /// The locks of this handle, including those that have been released since it got them.
    fn all_locks(&self) -> &[FencingLock] {
        self.under.as_deref().unwrap_or_default()
    }

    /// Returns when a call that begins now [should end](Self::has_outlasted_fence), with the error for one that has
    /// written nothing.
    pub(crate) async fn fence_lost(&self) -> NotDone {
        if self.under.is_none() {
            return pending().await;
        }
        loop {
            // Boxed, so that the futures of calls without a fence stay small.
            Box::pin(self.sleep(RESPONSE_WITHIN)).await;
            if self.is_fence_lost() {
                return NotDone::Failed(LOCK_LOST);
            }
        }
    }

    /// Whether a call that began at `began` should stop waiting, because one of its locks is lost.
    pub(crate) fn has_outlasted_fence(&self, began: Instant) -> bool {
        self.is_fence_lost() && BootClock.now() >= began + RESPONSE_WITHIN
    }

    fn is_fence_lost(&self) -> bool {
        let mut guards = self.fencing_locks().filter_map(|lock| lock.guard.as_ref());
        guards.any(|guard| guard.is_lost(BootClock.now()))
    }
}

/// Prepares a read that bypasses the link: returns once the earlier holders of the current locks can no longer write.
/// The result is the time that `state` has left for the read.
pub async fn fence_off_predecessors(state: &State) -> Result<Duration, NotDone> {
    let mut wait = state.wait;
    if let Some(fence) = state.current_fence() {
        Box::pin(state.with_fence(Some(fence)).tickets(&mut wait)).await?;
    }
    Ok(wait)
}

const LOCK_LOST: Failure = Failure::Rejected(Rejection::LockLost);

/// How long a call under a lost lock waits for the store, whose response would give it a definite outcome.
const RESPONSE_WITHIN: Duration = Duration::from_secs(1);
