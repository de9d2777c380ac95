//! [`Lock`]: the guard of a held lock, and the task that renews and releases it.

use std::fmt;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::internal::GuardStatus;
use quorate_core::{
    BootClock, Clock as _, Fenced, FencingToken, Instant, Lease, LockService, Unanswered, certain,
    mutant,
};
use tokio::sync::{Notify, oneshot, watch};

use crate::renewal::{extend_lock, reached, renew, repeat};
use crate::scope::{Scope, ScopedLock, Unfinished};

/// A held lock. It is extended until the guard is released or dropped.
///
/// A process that is paused or partitioned can lose its lock without noticing at once. From then on, its writes
/// inside [`run`](Self::run) or through [`state`](Self::state) fail. Pass [`token`](Self::token) along to any other system, and let that system refuse a
/// token below the highest one that it has seen.
///
/// Waiting for [`ends`](Self::ends) or [`lost`](Self::lost) is cancel safe.
///
/// Keep the guard in a variable. The compiler warns if it is dropped right away:
///
/// ```compile_fail
/// # #![deny(unused_must_use)]
/// # fn lock() -> Option<quorate_lock::Lock<()>> { None }
/// lock().unwrap();
/// ```
#[must_use = "the lock is released as soon as the guard is dropped"]
pub struct Lock<S> {
    service: S,
    name: String,
    ticket: FencingToken,
    /// Dropped before `lease`, which starts the release.
    holding: Arc<Holding>,
    lease: watch::Receiver<Tenure>,
    released: oneshot::Receiver<Result<(), Unanswered>>,
    /// Tells the keeper to release the lock although this guard still exists.
    given_up: Arc<Notify>,
}

/// Tells the fenced handles when the holder lets go of the lock.
struct Holding(Arc<GuardStatus>);

impl Drop for Holding {
    fn drop(&mut self) {
        self.0.release(BootClock.now());
    }
}

/// The time for which the holder may rely on the lock.
#[derive(Debug, Clone, Copy)]
struct Tenure {
    /// The lock is guaranteed to be held until this moment; [`Instant::ZERO`] once it is lost.
    until: Instant,
    /// Whether the holder should finish its work.
    is_ending: bool,
}

/// Extends a [`Lock`], and tells its holder about it.
#[derive(Debug)]
pub struct Keeper {
    status: Arc<GuardStatus>,
    lease: watch::Sender<Tenure>,
    released: oneshot::Sender<Result<(), Unanswered>>,
    given_up: Arc<Notify>,
}

impl<S> fmt::Debug for Lock<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, ticket, .. } = self;
        f.debug_struct("Lock").field("name", name).field("token", ticket).finish_non_exhaustive()
    }
}

impl<S> Lock<S> {
    /// Creates the guard of the lock `name`, which `ticket` is guaranteed to hold in `service` until `until`. The
    /// [`Keeper`] must extend and release the lock, as [`keep`] does.
    pub fn new(service: S, name: String, ticket: FencingToken, until: Instant) -> (Self, Keeper) {
        let (lease, leased) = watch::channel(Tenure { until, is_ending: false });
        let (release, released) = oneshot::channel();
        let given_up = Arc::new(Notify::new());
        let status = Arc::new(GuardStatus::default());
        status.set_until(until);
        let holding = Arc::new(Holding(Arc::clone(&status)));
        let keeper = Keeper { status, lease, released: release, given_up: Arc::clone(&given_up) };
        let lock = Self { service, name, ticket, holding, lease: leased, released, given_up };
        (lock, keeper)
    }

    /// The name of the lock.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The fencing token. Each later holder has a higher one.
    #[must_use]
    pub const fn token(&self) -> FencingToken {
        self.ticket
    }

    /// The moment until which the holder can rely on the lock, even if it cannot be extended. It has already passed if
    /// the lock is lost.
    #[must_use]
    pub fn until(&self) -> tokio::time::Instant {
        tokio::time::Instant::now() + self.left()
    }

    fn left(&self) -> Duration {
        self.lease.borrow().until.since(BootClock.now())
    }

    /// Returns when the holder should finish its work: the service around the lock is shutting down, or another holder
    /// should take over. It also returns when the lock is lost.
    pub async fn ends(&self) {
        let mut lease = self.lease.clone();
        tokio::select! {
            biased;
            () = self.lost() => {}
            // An error means that the lock is no longer extended: wait for its end.
            Ok(_) = lease.wait_for(|lease| lease.is_ending) => {}
        }
    }

    /// Returns when the lock is lost.
    pub async fn lost(&self) {
        reached(self.lease.clone(), |lease| lease.until).await;
    }

    /// Whether the holder has been asked to finish.
    pub(crate) fn is_ending(&self) -> bool {
        self.lease.borrow().is_ending
    }

    /// Returns when the holder is asked to finish.
    pub(crate) async fn told_to_end(&self) {
        let mut lease = self.lease.clone();
        if lease.wait_for(|lease| lease.is_ending).await.is_err() {
            pending::<()>().await;
        }
    }

    /// Returns when the holder is asked to finish, or when the service reports the lock as lost. Unlike
    /// [`ends`](Self::ends), it needs no timer, but doesn't notice that the lease has run out.
    pub(crate) async fn told_to_end_or_lost(&self) {
        let mut lease = self.lease.clone();
        // An error means that the lock is no longer extended, which counts as a loss.
        let _ = lease.wait_for(|lease| lease.is_ending || lease.until == Instant::ZERO).await;
    }

    pub(crate) fn status(&self) -> &Arc<GuardStatus> {
        &self.holding.0
    }

    /// Releases the lock. When this returns, others can acquire it.
    ///
    /// # Errors
    ///
    /// [`Unanswered`] if the service does not respond for 5 s. The release is then repeated in the background until
    /// the lock has expired.
    ///
    /// # Cancel safety
    ///
    /// Safe: the lock is still released.
    pub async fn release(self) -> Result<(), Unanswered> {
        let Self { holding, lease, released, .. } = self;
        drop(holding);
        drop(lease);
        released.await.unwrap_or(Err(Unanswered::Stopped))
    }
}

/// The scope for one piece of work, which consists of `lock` alone.
pub(crate) fn scope_of<S: LockService>(lock: &Lock<S>) -> Scope {
    let fence = lock.service.fence(&lock.name, lock.ticket);
    let scoped = fence.map(|fence| ScopedLock { fence, status: lock.status().for_work().into() });
    scoped.into_iter().collect()
}

impl<S: LockService> Lock<S> {
    /// Runs `work` while the lock is held, and then releases the lock. If the lock is lost first, `work` is dropped,
    /// and the result is `None`. Otherwise a task that the work has spawned keeps the lock for as long as it has the guard.
    ///
    /// The writes that `work` makes to the lock's shared state are fenced, whichever handle they use. Those of a task that
    /// it spawns are not, so give that task [`state`](Self::state).
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the work and releases the lock.
    pub async fn run<T, W>(self, work: impl FnOnce(Arc<Self>) -> W) -> Option<T>
    where
        W: Future<Output = T>,
    {
        let lock = Arc::new(self);
        let own = scope_of(&lock);
        let unfinished = Unfinished::new(lock.status(), &own);
        let scope = Scope::current().nest(&own);
        let done = tokio::select! {
            biased;
            () = lock.lost(), if !mutant!("work-outlives-lock") => None,
            done = scope.enter(async { work(Arc::clone(&lock)).await }) => Some(done),
        };
        // Work that blocks its thread can outlast the lock between two polls.
        if done.is_none() || (lock.left().is_zero() && !mutant!("work-outlives-lock")) {
            // A late renewal must not give the lock back to a task that the work has spawned.
            lock.given_up.notify_one();
            return None;
        }
        unfinished.finish();
        if let Some(lock) = Arc::into_inner(lock) {
            // If this fails, the release is repeated in the background.
            let _ = lock.release().await;
        }
        done
    }

    /// The [ID of the store](crate::store_id) that issued the token.
    pub async fn store_id(&self) -> Result<Vec<u8>, Unanswered> {
        crate::store_id(&self.service).await
    }
}

impl<S: Fenced> Lock<S> {
    /// The service, for writes that take effect only while this lock is held. Use it with a bare guard, and in the tasks
    /// that work under the lock spawns, such as the handlers of a server.
    #[must_use]
    pub fn state(&self) -> S {
        self.service.under_guard(&self.name, self.ticket, Arc::clone(&self.holding.0))
    }
}

impl Keeper {
    /// Tells the holder that the lock is guaranteed to be held until `until`.
    pub fn extended(&self, until: Instant) {
        self.status.set_until(until);
        // Waiters read the lease again before it ends, so a renewal need not wake them.
        self.lease.send_if_modified(|lease| {
            let wakes_waiters = until <= lease.until;
            lease.until = until;
            wakes_waiters
        });
    }

    /// Tells the holder that the lock is lost.
    pub fn lost(&self) {
        self.extended(Instant::ZERO);
    }

    /// Asks the holder to finish its work.
    pub fn end(&self) {
        self.lease.send_modify(|lease| lease.is_ending = true);
    }

    /// Returns when the holder has dropped the guard, or wants to release the lock. This is cancel safe.
    pub async fn dropped(&self) {
        self.lease.closed().await;
    }

    /// Tells the holder that the lock is released, or that the service did not acknowledge the release.
    pub fn released(self, result: Result<(), Unanswered>) {
        // An error means that the holder does not wait for it.
        let _ = self.released.send(result);
    }

    /// The lease that the guard began with. Part of it may have passed before the guard existed.
    fn first_lease(&self, ttl: Duration) -> Lease {
        let left = self.lease.borrow().until.since(BootClock.now());
        let age = certain(ttl).saturating_sub(left);
        let age_ns = u64::try_from(age.as_nanos()).unwrap_or(u64::MAX);
        let since = Instant::from_nanos(BootClock.now().as_nanos().saturating_sub(age_ns));
        Lease::new(ttl, since)
    }
}

/// Returns the guard of the lock `name`, which `ticket` holds in `service`, and the task that renews it. The lock must
/// last for at least `ttl` from `since`.
pub fn hold<S: LockService + Clone>(
    service: S,
    (name, ticket): (String, FencingToken),
    since: Instant,
    ttl: Duration,
) -> (Lock<S>, impl Future<Output = ()> + Send) {
    let lease = Lease::new(ttl, since);
    let (lock, keeper) = Lock::new(service.clone(), name.clone(), ticket, lease.until());
    (lock, keep(service, (name, ticket), ttl, keeper))
}

/// Extends the lock `name` at each third of its TTL, until it is lost or its guard is dropped. Then it releases the
/// lock, and retries that until the lock has expired. Use a new owner for each acquisition.
///
/// # Cancel safety
///
/// If the future is dropped, the lock expires.
pub async fn keep(
    service: impl LockService,
    (name, ticket): (String, FencingToken),
    ttl: Duration,
    keeper: Keeper,
) {
    keep_until(service, (name, ticket), ttl, keeper, pending(), pending()).await;
}

/// As [`keep`]. When `end` returns, the holder is asked to finish. When `revoke` returns, the lock is released even though
/// its guard still exists.
pub(crate) async fn keep_until(
    service: impl LockService,
    (name, ticket): (String, FencingToken),
    ttl: Duration,
    keeper: Keeper,
    end: impl Future<Output = ()>,
    revoke: impl Future<Output = ()>,
) {
    let extend = || async {
        let extended = extend_lock(&service, &name, ticket, ttl).await;
        if extended == Err(Unanswered::Stopped) {
            keeper.end();
        }
        extended
    };
    let renewed = |lease: &Lease| keeper.extended(lease.until());
    let stopping = async {
        tokio::select! {
            biased;
            () = service.stopping() => {}
            () = end => {}
        }
        keeper.end();
        pending::<()>().await;
    };
    tokio::select! {
        biased;
        () = keeper.dropped() => {}
        () = revoke => keeper.lost(),
        () = keeper.given_up.notified() => keeper.lost(),
        () = stopping => {}
        () = renew(keeper.first_lease(ttl), extend, renewed) => {
            keeper.lost();
            return keeper.released(Ok(()));
        }
    }
    // The service's own timeout may be as long as the wait for the lock was.
    let release = || async {
        let released = tokio::time::timeout(RELEASE_WITHIN, service.release(&name, ticket)).await;
        released.unwrap_or_else(|_| Err(Unanswered::Unknown("no response in time".to_owned())))
    };
    let released = repeat(RELEASE_WITHIN, release).await;
    let is_unknown = matches!(released, Err(Unanswered::Unknown(_)));
    keeper.released(released);
    if is_unknown && let Err(error) = repeat(ttl, release).await {
        tracing::warn!(lock = name, %error, "could not release a lock; it expires instead");
    }
}

/// How long [`Lock::release`] waits for a service that does not respond.
pub(crate) const RELEASE_WITHIN: Duration = Duration::from_secs(5);
