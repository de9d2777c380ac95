//! The calls that hold a lock by its token, without a guard.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, FencingToken, millis};
use quorate_kv::internal::DEFAULT_CALL;
use quorate_kv::{LockError, LockOp, LockReply, Op, Reply};

use super::bytes;
use super::call_number::new_call;
use crate::error::{Error, unexpected};
use crate::state::State;

/// # Holding a lock across requests
///
/// These calls identify a lock by its token instead of a guard, so one request can acquire it and a later one release
/// it. Nothing renews the lock meanwhile.
impl State {
    /// Acquires the lock `name` for `ttl`, and waits for it up to `timeout`. Returns its ID, or `None` if others held
    /// it the whole time, or if the [`owner`](Self::owner) of this handle holds it for a shorter TTL. It does not
    /// extend the lock: prefer [`lock`](Self::lock).
    ///
    /// # Cancel safety
    ///
    /// As [`lock`](Self::lock). With an owner, the lock may stay taken for its `ttl`, because another call of the owner
    /// may have it.
    pub async fn acquire_lock(
        &self,
        name: impl Into<String> + Send,
        ttl: Duration,
        timeout: Duration,
    ) -> Result<Option<FencingToken>, Error> {
        let taken = self.take_lock(name.into(), ttl, timeout, self.call_of_ticket()).await;
        let Some(taken) = unless_held(taken)? else { return Ok(None) };
        // The store keeps TTLs in whole milliseconds, so ignore any fraction.
        let lasts_long_enough = millis(taken.ttl) >= millis(ttl);
        Ok(lasts_long_enough.then_some(taken.ticket))
    }

    /// The call number for an acquisition that returns only a ticket. The caller later extends and releases the lock
    /// without a call number. With a named owner, all such acquisitions therefore share the default call. Without one,
    /// the ticket has only this call, so any number will do.
    fn call_of_ticket(&self) -> u64 {
        if self.owner.is_some() { DEFAULT_CALL } else { new_call() }
    }

    /// Extends the lock `name`. Returns whether `id` still held it.
    pub async fn extend_lock(
        &self,
        name: impl AsRef<str> + Send,
        id: FencingToken,
    ) -> Result<bool, Error> {
        let op = LockOp::extend(bytes(name.as_ref()), id, self.call);
        Ok(self.run_on_lock(op).await? == LockReply::Extended { extended: true })
    }

    /// Releases the lock `name`. Returns whether `id` still held it; if not, nothing changes.
    pub async fn release_lock(
        &self,
        name: impl AsRef<str> + Send,
        id: FencingToken,
    ) -> Result<bool, Error> {
        let op = LockOp::release(bytes(name.as_ref()), id, self.call);
        Ok(self.run_on_lock(op).await? == LockReply::Released { released: true })
    }

    pub(super) async fn run_on_lock(&self, op: LockOp) -> Result<LockReply, Error> {
        match self.run(Op::Lock(op)).await? {
            Reply::Lock(reply) => Ok(reply),
            other => Err(unexpected(&other)),
        }
    }
}

/// Maps a lock that others hold to `None`, because that is not an error for callers that retry.
fn unless_held<T>(taken: Result<T, Error>) -> Result<Option<T>, Error> {
    let Err(error) = &taken else { return taken.map(Some) };
    match error.lock_error() {
        Some(LockError::Held { .. } | LockError::TimedOut) => Ok(None),
        _ => taken.map(Some),
    }
}

/// As [`acquire_lock`](State::acquire_lock), but an [`owner`](State::owner) that holds the lock for a shorter TTL
/// gets it, too. Returns the ID, and how long the lock lasts. Dropping the future has the same effect as for
/// `acquire_lock`.
pub async fn acquire_lock_up_to(
    state: &State,
    name: impl Into<String> + Send,
    ttl: Duration,
    timeout: Duration,
) -> Result<Option<(FencingToken, Duration)>, Error> {
    let taken = state.take_lock(name.into(), ttl, timeout, state.call_of_ticket()).await;
    let Some(taken) = unless_held(taken)? else { return Ok(None) };
    let left = (taken.since + taken.ttl).since(BootClock.now());
    Ok(Some((taken.ticket, left)))
}

/// The same handle, but the default owners of its locks name `caller` instead of this process.
#[must_use]
pub fn on_behalf_of(state: State, caller: &str) -> State {
    State { caller: Some(caller.into()), ..state }
}
