//! Distributed locks for the users of a [`State`].
//!
//! `queue` starts a `waiter` for each call, which takes a place in the lock's queue and claims its turn. From then
//! on, `quorate-lock` renews the lock through `lock_service`, and `fencing` makes writes depend on it.
//!
//! # Terms
//!
//! - A *ticket* is one owner's entry in the queue of a lock. The first ticket holds the lock, and its number is the
//!   fencing token.
//! - A *call* is one acquisition by that owner. All its calls for one lock share the ticket, and a `call_number` tells
//!   them apart.
//! - A *place* is one call's share of a ticket: what a waiter takes, renews and gives back.
//! - A ticket's *turn* comes when it reaches the front of the queue.
//! - The waiter must then *claim* the lock by extending it within [`CLAIM`](quorate_kv::CLAIM). Otherwise the ticket
//!   expires, so that a dead waiter does not block the lock for its whole TTL.

pub(crate) mod call_number;
pub(crate) mod failover_fencing;
pub(crate) mod fencing;
mod lock_calls;
mod lock_service;
pub(crate) mod lock_tokens;
pub(crate) mod queue;
mod waiter;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Lease};
use quorate_kv::{Failure, LockError, is_reserved};
use tracing::Instrument as _;
use tracing::field::Empty;

use self::call_number::new_call;
use self::waiter::RESPONSE_TIMEOUT_MIN;
use crate::error::Error;
use crate::lifecycle::shutdown_steps::long_lock_wait_ends;
use crate::link::{TakeLock, TakenLock};
use crate::state::State;

/// A held lock of the shared state, which is extended until it is released or dropped: see [`State::lock`].
pub type Lock = quorate_lock::Lock<State>;

/// # Locks
impl State {
    /// Waits for the lock `name` up to the [timeout](Self::within) of this handle, and holds it until the guard is
    /// released or dropped. Waiters get the lock in the order of their calls. If the process dies, the lock is free
    /// after `ttl`, which is 100 ms to 24 h.
    ///
    /// The guard alone fences nothing. Do the work in [`Lock::run`], or write through [`Lock::state`].
    ///
    /// # Errors
    ///
    /// [`Contended`](crate::ErrorKind::Contended) if others held the lock for the whole wait, or waiting would deadlock.
    /// [`Error::lock_error`] then names the owners.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future gives the place in the queue back.
    pub async fn lock(&self, name: impl Into<String> + Send, ttl: Duration) -> Result<Lock, Error> {
        let name = name.into();
        let acquired_under = self.current_fence();
        let taken = self.take_lock(name.clone(), ttl, self.wait, new_call()).await?;
        let TakenLock { ticket, call, since, ttl } = taken;
        let state = Self { call, acquired_under, ..self.for_lock() };
        let until = Lease::new(ttl, since).until();
        let (lock, keeper) = Lock::new(state.clone(), name.clone(), ticket, until);
        self.spawn(quorate_lock::keep(state, (name, ticket), ttl, keeper));
        Ok(lock)
    }

    /// Runs `work` while the lock `name` is held, and fences its writes. If the lock is lost, the work is dropped. Tasks
    /// and threads that the work starts keep running, so give them [`Lock::state`]. The lock has a TTL of 10 s.
    ///
    /// # Errors
    ///
    /// As [`lock`](Self::lock); [`LockLost`](crate::ErrorKind::LockLost) if the lock was lost before the work had ended.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the work and releases the lock.
    pub async fn exclusively<T, F>(
        &self,
        name: impl Into<String> + Send,
        work: impl FnOnce(Arc<Lock>) -> F + Send,
    ) -> Result<T, Error>
    where
        F: Future<Output = T> + Send,
    {
        let lock = self.lock(name, EXCLUSIVE_TTL).await?;
        lock.run(work).await.ok_or_else(|| LockError::Lost.into())
    }

    /// The same handle with a named owner. Locks that are acquired through handles with the same name belong to one
    /// owner, and a call that would deadlock with other owners is refused. Without a name, each call is its own owner,
    /// which operators see as the ID of this node, or else as `HOST:PID`, followed by a random number.
    ///
    /// Locks are reentrant for an owner: it can acquire a lock that it already holds, and others get the lock once its
    /// last guard is gone. Give tasks that must exclude one another different names.
    #[must_use]
    pub fn owner(&self, name: impl Into<String>) -> Self {
        Self { owner: Some(Arc::from(name.into())), ..self.clone() }
    }

    pub(crate) async fn take_lock(
        &self,
        name: String,
        ttl: Duration,
        wait: Duration,
        call: u64,
    ) -> Result<TakenLock, Error> {
        if is_reserved(name.as_bytes()) {
            return Err(LockError::Reserved.into());
        }
        let span = tracing::debug_span!("quorate.lock", key = name, outcome = Empty, token = Empty);
        let call = TakeLock::new(self, name, ttl, wait, call);
        let interrupted = long_lock_wait_ends(BootClock.now(), self.shutdown_steps().stopping());
        let taken = tokio::select! {
            biased;
            taken = self.link().take_lock(call).instrument(span.clone()) => taken,
            () = interrupted, if !self.process().profile().ends_lock_waits => Err(Failure::Stopping.into()),
        };
        match &taken {
            Ok(taken) => span.record("outcome", "ok").record("token", taken.ticket.0),
            Err(error) if error.unknown_outcome().is_some() => span.record("outcome", "unknown"),
            Err(_) => span.record("outcome", "failed"),
        };
        taken
    }

    /// The handle that renews and releases a lock. These calls need time for a response even if the caller's timeout is
    /// zero.
    pub(crate) fn for_lock(&self) -> Self {
        let wait = self.wait.max(RESPONSE_TIMEOUT_MIN);
        Self { under: None, acquired_under: self.under.clone(), wait, ..self.delaying_stop(true) }
    }
}

pub(crate) fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

/// The TTL of the lock in [`State::exclusively`].
const EXCLUSIVE_TTL: Duration = Duration::from_secs(10);
