//! Takes a lock for the shared call of a named owner.
//!
//! That call must never stand in the queue: it would be unable to leave again, because other callers may rely on the same
//! place. A *stand-in* with a number of its own waits instead. When its turn comes, the shared call joins its ticket, and
//! the stand-in is released.

use std::time::Duration;

use futures_util::future::join;
use quorate_core::{BootClock, Clock as _, Instant, Lease};
use quorate_kv::internal::DEFAULT_CALL;
use quorate_kv::{LockError, LockReply};
use tokio::time::sleep;

use super::{Caller, RETRY, Waiter, failed, is_final};
use crate::link::TakenLock;
use crate::locks::call_number::{CallNumber, new_call};
use crate::locks::queue::QueuePlace;

/// The place and lease of the shared call; `None` if it does not hold the lock.
type Joined = Option<(QueuePlace, Lease)>;

impl Waiter {
    /// Takes the lock at once if it is free, and otherwise through a stand-in.
    pub(super) async fn wait_for_shared_call(
        &mut self,
        caller: &mut Caller,
    ) -> Result<TakenLock, LockError> {
        let queue = self.state.backend.lock_queue();
        let seems_busy =
            queue.is_some_and(|queue| queue.seems_held_by_another(&self.name, &self.owner));
        if !seems_busy || BootClock.now() >= self.wait_until {
            let already_passed = Instant::ZERO;
            let first_try = self.wait(already_passed, caller).await;
            let is_busy = matches!(first_try, Err(LockError::Held { .. } | LockError::TimedOut));
            if !is_busy || BootClock.now() >= self.wait_until {
                return first_try;
            }
        }
        self.call = CallNumber::Own(new_call());
        self.stands_in = true;
        self.wait(self.wait_until, caller).await
    }

    /// Lets the shared call join the ticket of its `stand_in`, and releases that. After `None` the waiter must take a
    /// place again.
    pub(super) async fn join_shared_call(
        &mut self,
        stand_in: QueuePlace,
    ) -> Result<Joined, LockError> {
        // The caller may go away during the request.
        let may_have_joined_before = std::mem::replace(&mut self.may_have_joined, true);
        let mut joined = self.first_join(&stand_in).await;
        // With a new number, a stand-in that remains counts as a place to give back, and a late release cannot end the
        // next one.
        self.call = CallNumber::Own(new_call());

        match joined {
            Ok(Some(_)) => {}
            Err(LockError::Unknown { .. }) => joined = self.repeat_join().await,
            Ok(None) | Err(_) => self.may_have_joined = may_have_joined_before,
        }
        if joined.is_ok() && self.places.contains(&stand_in) && self.release(&stand_in).await {
            self.places.retain(|place| *place != stand_in);
        }
        joined.or_else(|error| if is_final(&error) { Err(error) } else { Ok(None) })
    }

    /// Sends the join and, where that keeps their order, the release of the `stand_in`, so that they share a commit.
    ///
    /// If the release overtakes the join, the lock passes to the next waiter, so the caller relies only on the response
    /// to the join. A link that resends each command by itself would often reorder them in an election.
    async fn first_join(&mut self, stand_in: &QueuePlace) -> Result<Joined, LockError> {
        if self.state.backend.resends_writes() {
            return self.request_join().await;
        }
        let (joined, is_released) = join(self.request_join(), self.release(stand_in)).await;
        if is_released {
            self.places.retain(|place| place != stand_in);
        }
        joined
    }

    /// Repeats a join whose outcome is unknown, because the owner may hold the lock now without knowing its token.
    async fn repeat_join(&self) -> Result<Joined, LockError> {
        loop {
            sleep(RETRY).await;
            match self.request_join().await {
                Err(error) if !is_final(&error) && BootClock.now() < self.deadline => {}
                joined => return joined,
            }
        }
    }

    async fn request_join(&self) -> Result<Joined, LockError> {
        let sent = BootClock.now();
        let state = self.state_with_deadline(self.request_deadline());
        match state.run_on_lock(self.acquire(CallNumber::Shared, Duration::ZERO)).await {
            Ok(LockReply::Acquired { ticket, holds: true }) => {
                let place = QueuePlace { name: self.name.clone(), ticket, call: DEFAULT_CALL };
                Ok(Some((place, Lease::new(self.ttl, sent))))
            }
            Ok(_) => Ok(None),
            Err(error) if error.unknown_outcome().is_some() => Err(self.unknown()),
            Err(error) => Err(failed(&error)),
        }
    }
}
