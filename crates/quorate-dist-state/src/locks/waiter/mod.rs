//! [`Waiter`]: takes one call through the queue of a lock, from enqueueing to holding the lock.
//!
//! The waiter takes a place that lasts for [`CLAIM`] at most, and renews it while it waits. The places of all dead
//! waiters therefore expire during the first unclaimed turn, and together they block the lock only once. After an
//! outage of more than about 5 s, live waiters may have lost their places too, and queue again in any order.

mod shared_call;

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    BootClock, Clock as _, FencingToken, Instant, Lease, Unanswered, entropy, millis,
};
use quorate_kv::{
    CLAIM, Failure, Found, LockError, LockInfo, LockOp, LockReply, Query, ReadLevel, TicketState,
};
use quorate_lock::{refresh, repeat};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::call_number::{CallNumber, new_call};
use super::queue::{QueuePlace, TurnStatus, poll_turn};
use crate::error::Error;
use crate::link::{TakeLock, TakenLock};
use crate::locks::lock_calls;
use crate::state::State;

/// Closes when the caller has dropped its future.
type Caller = oneshot::Sender<Result<TakenLock, LockError>>;

pub(super) struct Waiter {
    state: State,
    name: String,
    owner: Bytes,
    /// Whether the caller chose the owner, so that other calls may share the ticket.
    is_named: bool,
    ttl: Duration,
    /// The call under which this waiter currently asks for the lock.
    call: CallNumber,
    /// Whether `call` only stands in for the shared call.
    stands_in: bool,
    began: Instant,
    /// When the caller stops waiting for the lock.
    wait_until: Instant,
    /// When the caller stops waiting for responses.
    deadline: Instant,
    /// The places that only this waiter can give back.
    places: Vec<QueuePlace>,
    /// Whether a request without a response may have taken a place that is not in `places`.
    in_doubt: bool,
    /// Whether the shared call may have joined the ticket of its stand-in.
    may_have_joined: bool,
    /// A place that holds the lock for [`CLAIM`] instead of `ttl`, because it was not extended after its turn.
    unextended: Option<QueuePlace>,
}

/// The response to a request for a place.
struct Enqueued {
    place: QueuePlace,
    sent: Instant,
    /// How long the place waits in the queue; `None` if it holds the lock.
    waits_for: Option<Duration>,
}

impl Waiter {
    pub(super) fn new(
        TakeLock { name, owner, instance, ttl, wait, call, state }: TakeLock,
    ) -> Self {
        let began = BootClock.now();
        let is_named = owner.is_some();
        let anonymous = || format!("{instance}/{:x}", entropy());
        Self {
            state: state.unfenced().delaying_stop(true),
            name,
            is_named,
            owner: owner.map_or_else(anonymous, |owner| owner.to_string()).into(),
            ttl,
            call: CallNumber::from_wire(call),
            stands_in: false,
            began,
            wait_until: began + wait,
            deadline: began + wait.max(RESPONSE_TIMEOUT_MIN),
            places: Vec::new(),
            in_doubt: false,
            may_have_joined: false,
            unextended: None,
        }
    }

    /// Waits for the lock. Ends at most [`GRACE`] after the deadline.
    pub(super) async fn take(&mut self, caller: &mut Caller) -> Result<TakenLock, LockError> {
        let taken = if self.is_shared() {
            self.wait_for_shared_call(caller).await
        } else {
            self.wait(self.wait_until, caller).await
        };
        let Err(error) = taken else { return taken };
        self.release_places_except(None).await;
        if self.in_doubt || self.may_have_joined || !self.places.is_empty() {
            return Err(self.unknown());
        }
        if error == LockError::TimedOut
            && let Some(holder) = self.holder().await
        {
            return Err(held(&holder.owner, holder.expires_in_ms));
        }
        Err(error)
    }

    /// Whether other callers may use the same ticket and call number. Then this waiter must never release them.
    const fn is_shared(&self) -> bool {
        matches!(self.call, CallNumber::Shared)
    }

    /// Takes or renews a place and waits for its turn, repeatedly, until `until`.
    async fn wait(&mut self, until: Instant, caller: &mut Caller) -> Result<TakenLock, LockError> {
        loop {
            let enqueued = self.enqueue(until, caller).await?;
            self.release_places_except(Some(&enqueued.place)).await;
            let taken = tokio::select! {
                biased;
                () = caller.closed() => return Err(LockError::TimedOut),
                taken = self.claim(enqueued, until) => taken?,
            };
            if let Some(taken) = taken {
                return Ok(taken);
            }
            if BootClock.now() >= until {
                return Err(LockError::TimedOut);
            }
        }
    }

    /// Takes a place, or renews the current one. The request is idempotent, so it is repeated if its outcome is
    /// unknown.
    async fn enqueue(&mut self, until: Instant, caller: &Caller) -> Result<Enqueued, LockError> {
        loop {
            let error = match self.request_place(until).await {
                Ok(enqueued) => return Ok(enqueued),
                Err(error) => error,
            };
            let left = self.deadline.since(BootClock.now());
            if !self.should_retry(&error) || left.is_zero() || caller.is_closed() {
                return Err(error);
            }
            sleep(RETRY).await;
        }
    }

    /// Sends one request for a place, and records its outcome in `places` and `in_doubt`.
    async fn request_place(&mut self, until: Instant) -> Result<Enqueued, LockError> {
        let sent = BootClock.now();
        let wait = until.since(sent).min(CLAIM);
        let state = self.state_with_deadline(self.request_deadline());
        match state.run_on_lock(self.acquire(self.call, wait)).await {
            Ok(LockReply::Acquired { ticket, holds }) => {
                let place = self.place(ticket);
                if !self.is_shared() && !self.places.contains(&place) {
                    self.places.push(place.clone());
                }
                self.in_doubt = false;
                let waits_for = if holds { None } else { Some(wait) };
                Ok(Enqueued { place, sent, waits_for })
            }
            Ok(LockReply::Held { owner, expires_in_ms, .. }) => Err(held(&owner, expires_in_ms)),
            Ok(LockReply::Deadlock { owners }) => {
                Err(LockError::Deadlock { owners: owners.iter().map(text).collect() })
            }
            Err(error) if error.unknown_outcome().is_none() => Err(failed(&error)),
            Ok(_) | Err(_) => {
                self.in_doubt = true;
                Err(self.unknown())
            }
        }
    }

    /// Whether a request for a place is repeated after `error`, if there is time.
    const fn should_retry(&self, error: &LockError) -> bool {
        match error {
            _ if is_final(error) => false,
            // A waiter that has a place keeps waiting during an outage.
            LockError::Failed(_) => {
                self.in_doubt || self.may_have_joined || !self.places.is_empty()
            }
            _ => self.in_doubt,
        }
    }

    fn acquire(&self, call: CallNumber, wait: Duration) -> LockOp {
        let name = self.name.clone().into();
        let owner = self.owner.clone();
        let ttl_ms = millis(self.ttl);
        let wait_ms = millis(wait);
        match call {
            CallNumber::Own(call) => LockOp::AcquireCall { name, owner, call, ttl_ms, wait_ms },
            CallNumber::Shared => LockOp::Acquire { name, owner, ttl_ms, wait_ms },
        }
    }

    /// The place of the current call under `ticket`.
    fn place(&self, ticket: FencingToken) -> QueuePlace {
        QueuePlace { name: self.name.clone(), ticket, call: self.call.to_wire() }
    }

    /// Returns the lock once the caller can rely on it, or `None` if the place must be renewed or taken again.
    async fn claim(
        &mut self,
        Enqueued { place, sent, waits_for }: Enqueued,
        until: Instant,
    ) -> Result<Option<TakenLock>, LockError> {
        let lease = match waits_for {
            None => Some(Lease::new(self.ttl, sent)),
            // The shared call never waits for a turn, because a stand-in does.
            Some(_) if self.is_shared() => None,
            Some(wait) => self.wait_for_lease(&place, Lease::new(wait, sent), until).await?,
        };
        let Some(lease) = lease else { return Ok(None) };
        let claimed =
            if self.stands_in { self.join_shared_call(place).await? } else { Some((place, lease)) };
        let Some((place, lease)) = claimed else { return Ok(None) };
        let since = match refresh(lease, self.request_deadline(), || self.extend(&place)).await {
            Ok(Some(since)) => since,
            Ok(None) => return Ok(None),
            Err(_) if self.is_shared() => return Err(self.unknown()),
            Err(_) => return Err(LockError::TimedOut),
        };
        let taken = TakenLock { ticket: place.ticket, call: place.call, since, ttl: self.ttl };
        let is_unextended = waits_for.is_some() && !self.stands_in && lease.since() == Some(since);
        self.unextended = is_unextended.then_some(place);
        Ok(Some(taken))
    }

    /// Waits for the turn of `place`, which stays in the queue for the lease `queued`. Returns the lease of the lock.
    async fn wait_for_lease(
        &mut self,
        place: &QueuePlace,
        queued: Lease,
        until: Instant,
    ) -> Result<Option<Lease>, LockError> {
        match self.wait_for_turn(place, queued, until).await? {
            TurnStatus::Holds { since } => Ok(Some(self.lease_after_turn(queued, since))),
            TurnStatus::NotYet => Ok(None),
            TurnStatus::Interrupted => {
                self.call = CallNumber::Own(new_call());
                Ok(None)
            }
        }
    }

    /// Waits for the turn of `place` until `until`, or until the place must be renewed.
    async fn wait_for_turn(
        &self,
        place: &QueuePlace,
        queued: Lease,
        until: Instant,
    ) -> Result<TurnStatus, LockError> {
        let needs_renewal = queued.ttl() == CLAIM;
        let end = if needs_renewal { queued.renew_at().min(until) } else { until };
        let wait = end.since(BootClock.now());
        let turn = async {
            match self.state.backend.lock_queue() {
                Some(queue) => queue.turn(place, wait).await,
                None => Ok(poll_turn(&**self.state.link(), place, wait).await),
            }
        };
        tokio::select! {
            biased;
            turn = turn => turn,
            () = self.interrupted() => Err(LockError::Failed(Failure::Stopping)),
        }
    }

    /// Returns when a shutdown ends this wait.
    async fn interrupted(&self) {
        let lifecycle = self.state.lifecycle();
        lifecycle.steps().lock_wait_ends(self.began, lifecycle.stopping()).await;
    }

    /// The lease of a call whose turn has come. It is unconfirmed if the lock must be extended before use.
    ///
    /// A turn gives [`CLAIM`] to every call that is still in the queue, and it came after the request was sent. If
    /// that covers the TTL, no extension is needed.
    fn lease_after_turn(&self, queued: Lease, reported_since: Option<Instant>) -> Lease {
        let claim_covers_ttl = self.ttl <= CLAIM && BootClock.now() < queued.until();
        // The link derives its time from the ticket, which other calls of a named owner may have extended.
        let before_turn =
            if self.is_named { queued.since() } else { queued.since().max(reported_since) };
        match before_turn {
            Some(since) if claim_covers_ttl => Lease::new(self.ttl, since),
            _ => Lease::unconfirmed(self.ttl),
        }
    }

    /// Runs once the caller has received the lock. Extends the lock to its TTL if that is still needed, and gives back
    /// all other places.
    pub(super) async fn hand_over(mut self) {
        self.places.retain(|place| place.call != self.call.to_wire());
        if let Some(place) = &self.unextended {
            // If this process dies, the lock must be free after `ttl`. Most locks are released before this is due.
            sleep(EXTEND_SOON).await;
            let query = Query::Ticket { name: self.name.clone().into(), ticket: place.ticket };
            let found = self.state.read(query, ReadLevel::Local).await;
            if !matches!(found, Ok(Found::Ticket(TicketState::Gone))) {
                // If this fails, the lock lasts for `CLAIM` or until its guard extends it.
                let _ = lock_calls::extend(&self.state, &self.name, place.ticket, place.call).await;
            }
        }
        self.clean_up().await;
    }

    /// Gives back whatever this waiter may still have. If the cluster stays unavailable, it expires instead.
    pub(super) async fn clean_up(mut self) {
        let patience = self.ttl.max(CLAIM);
        if self.in_doubt && !self.is_shared() {
            // Repeating the request is the only way to learn its ticket.
            let acquire = || async {
                self.state
                    .run_on_lock(self.acquire(self.call, Duration::ZERO))
                    .await
                    .map_err(Into::into)
            };
            if let Ok(LockReply::Acquired { ticket, .. }) = repeat(patience, acquire).await {
                self.places.push(self.place(ticket));
            }
        }
        for QueuePlace { name, ticket, call } in &self.places {
            let release = || lock_calls::release(&self.state, name, *ticket, *call);
            if let Err(error) = repeat(patience, release).await {
                tracing::warn!(lock = name, %error, "could not leave the queue of a lock; the place expires instead");
            }
        }
    }

    /// Tries once to release each place. Those that remain are left to [`clean_up`](Self::clean_up).
    async fn release_places_except(&mut self, kept: Option<&QueuePlace>) {
        for place in std::mem::take(&mut self.places) {
            if Some(&place) == kept || !self.release(&place).await {
                self.places.push(place);
            }
        }
    }

    /// Tries once to release a place, and returns whether it is gone.
    async fn release(&self, QueuePlace { name, ticket, call }: &QueuePlace) -> bool {
        let state = self.state_with_deadline(self.release_deadline());
        lock_calls::release(&state, name, *ticket, *call).await.is_ok()
    }

    async fn extend(&self, place: &QueuePlace) -> Result<bool, Unanswered> {
        let state = self.state_with_deadline(self.request_deadline());
        lock_calls::extend(&state, &self.name, place.ticket, place.call).await
    }

    async fn holder(&self) -> Option<LockInfo> {
        let query = Query::Locks { prefix: self.name.clone().into(), after: None };
        let found =
            self.state_with_deadline(self.deadline + GRACE).read(query, ReadLevel::Local).await;
        let Ok(Found::Locks { locks, .. }) = found else { return None };
        locks.into_iter().next().filter(|lock| lock.name == self.name)
    }

    /// The deadline of a request that begins now. That is the caller's deadline, but a late request may use the first
    /// half of the grace period. The second half stays free to give the place back.
    fn request_deadline(&self) -> Instant {
        let wanted = BootClock.now() + GRACE / 2;
        wanted.clamp(self.deadline, self.deadline + GRACE / 2)
    }

    /// The deadline of a release that begins now. It gets [`GRACE`], but must end within the grace period.
    fn release_deadline(&self) -> Instant {
        let wanted = BootClock.now() + GRACE;
        wanted.min(self.deadline + GRACE)
    }

    /// A handle whose calls end by `deadline`.
    fn state_with_deadline(&self, deadline: Instant) -> State {
        self.state.within(deadline.since(BootClock.now()))
    }

    fn unknown(&self) -> LockError {
        LockError::Unknown { waited: BootClock.now().since(self.began) }
    }
}

/// Whether repeating a request cannot help after `error`.
const fn is_final(error: &LockError) -> bool {
    matches!(error, LockError::Failed(Failure::Stopping | Failure::Rejected(_)))
}

/// The error for a request that had no effect.
fn failed(error: &Error) -> LockError {
    LockError::Failed(match (error.failure(), Unanswered::from(error.clone())) {
        (Some(failure), _) => failure.clone(),
        (None, Unanswered::Refused(why)) => Failure::Unsupported(why),
        (None, unreachable) => Failure::Store(unreachable.to_string()),
    })
}

fn held(owner: &Bytes, expires_in_ms: u64) -> LockError {
    LockError::Held { owner: text(owner), expires_in: Duration::from_millis(expires_in_ms) }
}

fn text(owner: &Bytes) -> String {
    String::from_utf8_lossy(owner).into_owned()
}

/// A command on a lock gets at least this long for its response, even if the caller does not wait for the lock.
pub(super) const RESPONSE_TIMEOUT_MIN: Duration = Duration::from_secs(5);

/// The time after the deadline in which a waiter can still claim a turn that has just come, or leave the queue.
const GRACE: Duration = Duration::from_secs(1);

/// The time after a turn in which most short locks are released.
const EXTEND_SOON: Duration = Duration::from_millis(50);

/// The pause before a command is repeated.
const RETRY: Duration = Duration::from_millis(20);
