//! [`JobLock`]: waits for the lock of a job, holds it, and gives it up.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::internal::{limit, reserved_names};
use quorate_core::{BootClock, Clock as _, FencingToken, Instant, Lease, LockService, Unanswered};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::clocks::wall_clock;
use super::record::Record;
use super::rules::has_just_failed;
use super::spread::placement::Placement;
use super::store_retries::RetryingStore;
use crate::change_hints::ChangeHints;
use crate::guard::{Lock, RELEASE_WITHIN, keep_until};
use crate::renewal::{extend_lock, refresh};

/// The held lock of a job. Dropping it releases the lock once the work has dropped its guards, too.
pub(super) struct JobLock<S> {
    pub(super) guard: Arc<Lock<S>>,
    orders: watch::Sender<KeeperOrder>,
    keeping: JoinHandle<()>,
}

/// What the task that keeps the lock should do. Each order implies the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum KeeperOrder {
    Hold,
    End,
    Release,
}

impl<S: LockService + Clone + 'static> JobLock<S> {
    /// Waits for the lock of the job. Each acquisition needs a new `owner`. When the lock becomes free, other nodes get
    /// `head_start` to take it first. In a spread, so does the job's assignee.
    pub(super) async fn acquire(
        store: &RetryingStore<S>,
        owner: String,
        ttl: Duration,
        head_start: Duration,
        placement: Option<&Placement>,
    ) -> Result<Self, Unanswered> {
        let claim = Claim {
            store: store.clone(),
            name: reserved_names::job_lock(&store.job),
            owner,
            ttl,
            since: BootClock.now(),
        };
        let hints = ChangeHints::default();
        let mut seen = 0;
        loop {
            // The plan may change during the try, and a new assignee has not had its chance yet.
            let other_assignee = || placement.and_then(Placement::other_assignee);
            let first_assignee = other_assignee();
            if claim.may_try(placement).await? {
                // A process that has just started reads the plan only during the wait.
                let passed_over =
                    other_assignee().map(|assignee| first_assignee.unwrap_or(assignee));
                if let Some(job_lock) = claim.clone().try_in_task().await? {
                    if let Some(placement) = placement {
                        placement.acquired(passed_over);
                    }
                    return Ok(job_lock);
                }
            }
            // Wait until the lock looks free before the next try, because a read is cheaper than a failed acquisition.
            tokio::select! {
                biased;
                free = claim.until_free(&hints, &mut seen) => free?,
                free = claim.until_handed_over(placement) => free?,
            }
            if !head_start.is_zero() {
                tokio::time::sleep(head_start).await;
            }
        }
    }

    /// Makes [`Lock::ends`] return.
    pub(super) fn end(&self) {
        self.orders.send_replace(KeeperOrder::End);
    }

    /// Releases the lock, even if a task that the work has spawned still has a guard.
    pub(super) async fn release(self) {
        self.guard.status().release(BootClock.now());
        self.orders.send_replace(KeeperOrder::Release);
        // If the service does not respond, the release is repeated in the background.
        let _ = tokio::time::timeout(RELEASE_WITHIN, self.keeping).await;
    }
}

/// The attempts of one owner to get the lock.
#[derive(Clone)]
struct Claim<S> {
    store: RetryingStore<S>,
    name: String,
    owner: String,
    ttl: Duration,
    /// Before the first attempt. Any of them may be the one that acquired the lock.
    since: Instant,
}

impl<S: LockService + Clone + 'static> Claim<S> {
    async fn looks_free(&self) -> Result<bool, Unanswered> {
        let holder = self.store.patiently(|| self.store.service.holder(&self.name)).await?;
        Ok(holder.is_none_or(|(owner, _)| owner == self.owner))
    }

    async fn until_free(&self, hints: &ChangeHints, seen: &mut u64) -> Result<(), Unanswered> {
        loop {
            *seen = hints.wait(&self.store.service, &self.name, *seen, self.ttl).await?;
            if self.looks_free().await? {
                return Ok(());
            }
        }
    }

    /// Polls the lock for a moment after this process has become the assignee. With many jobs, a hint can take a second.
    async fn until_handed_over(&self, placement: Option<&Placement>) -> Result<(), Unanswered> {
        let Some(placement) = placement else { return pending().await };
        placement.until_assignee().await;
        for pause in limit("wake-ups", &HANDOVER_POLLS_MS[..], &[]) {
            tokio::time::sleep(Duration::from_millis(*pause)).await;
            if self.looks_free().await? {
                return Ok(());
            }
        }
        pending().await
    }

    /// Leaves a free lock to the job's assignee for a while, unless an attempt has just failed, perhaps there.
    async fn may_try(&self, placement: Option<&Placement>) -> Result<bool, Unanswered> {
        let Some(placement) = placement.filter(|placement| !placement.is_assignee()) else {
            return Ok(true);
        };
        tokio::select! {
            biased;
            is_free = self.until_assignee_has_tried(placement) => is_free,
            () = placement.leave_lock_to_assignee() => self.looks_free().await,
        }
    }

    /// Returns `false` once the lock is taken, and `true` if it is free because an attempt has just failed. An unhealthy
    /// process is no alternative then.
    async fn until_assignee_has_tried(&self, placement: &Placement) -> Result<bool, Unanswered> {
        let hints = ChangeHints::default();
        let mut seen = 0;
        while self.looks_free().await? {
            let (text, _) = self.store.read(&reserved_names::job_record(&self.store.job)).await?;
            let has_failed =
                Record::parse(&text).is_ok_and(|it| has_just_failed(&it, wall_clock()));
            if has_failed && placement.is_healthy() {
                return Ok(true);
            }
            seen = hints.wait(&self.store.service, &self.name, seen, self.ttl).await?;
        }
        Ok(false)
    }

    /// Tries in a task, so that the lock is released if this future is dropped while the outcome is unknown.
    async fn try_in_task(self) -> Result<Option<JobLock<S>>, Unanswered> {
        let (mut caller, result) = oneshot::channel();
        tokio::spawn(async move {
            let abandoned = async {
                caller.closed().await;
                tokio::time::sleep(self.ttl).await;
            };
            let taken = tokio::select! {
                biased;
                taken = self.store.patiently(|| Box::pin(self.try_once())) => taken,
                () = abandoned => return,
            };
            // If the caller has gone, this drops the guard.
            let _ = caller.send(taken);
        });
        result.await.unwrap_or_else(|_| {
            Err(Unanswered::Refused("the lock service has panicked".to_owned()))
        })
    }

    async fn try_once(&self) -> Result<Option<JobLock<S>>, Unanswered> {
        let Self { store: RetryingStore { service, .. }, name, owner, ttl, since } = self;
        let Some(token) = service.try_lock(name, owner, *ttl).await? else { return Ok(None) };
        let lease = Lease::new(*ttl, *since);
        let deadline = BootClock.now() + *ttl;
        let since = refresh(lease, deadline, || extend_lock(service, name, token, *ttl)).await?;
        Ok(since.map(|since| self.hold(token, since)))
    }

    fn hold(&self, token: FencingToken, since: Instant) -> JobLock<S> {
        let service = self.store.service.clone();
        let name = self.name.clone();
        let until = Lease::new(self.ttl, since).until();
        let (lock, keeper) = Lock::new(service.clone(), name.clone(), token, until);
        let orders = watch::Sender::new(KeeperOrder::Hold);
        let end = ordered(orders.subscribe(), KeeperOrder::End);
        let release = ordered(orders.subscribe(), KeeperOrder::Release);
        let keep = keep_until(service, (name, token), self.ttl, keeper, end, release);
        let keeping = tokio::spawn(keep);
        JobLock { guard: Arc::new(lock), orders, keeping }
    }
}

/// Returns once the order is `wanted` or a later one. Never returns if the [`JobLock`] is dropped before that.
async fn ordered(mut orders: watch::Receiver<KeeperOrder>, wanted: KeeperOrder) {
    if orders.wait_for(|order| *order >= wanted).await.is_err() {
        pending::<()>().await;
    }
}

/// The pauses before the reads of [`Claim::until_handed_over`].
const HANDOVER_POLLS_MS: [u64; 5] = [25, 50, 100, 200, 400];
