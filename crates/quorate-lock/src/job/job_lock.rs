//! [`JobLock`]: waits for the lock of a job, holds it, and gives it up.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::internal::{limit, reserved_names};
use quorate_core::{BootClock, Clock as _, FencingToken, Instant, Lease, LockService, Unanswered};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::clocks::wall_clock;
use super::commands::Commands;
use super::record::Record;
use super::rules::has_just_failed;
use super::spread::placement::Placement;
use super::store_retries::{RetryingStore, parse_or_default};
use super::watches::{Watch, Watches};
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
        watches: &Watches,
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
        let mut watch = watches.watch(&store.service, &claim.name);
        loop {
            // The plan may change during the try, and a new assignee has not had its chance yet.
            let other_assignee = || placement.and_then(Placement::other_assignee);
            let first_assignee = other_assignee();
            if claim.may_try(watches, placement).await? {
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
                free = claim.until_free(watches, &mut watch, placement) => free?,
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

    async fn until_free(
        &self,
        watches: &Watches,
        watch: &mut Watch<'_, S>,
        placement: Option<&Placement>,
    ) -> Result<(), Unanswered> {
        loop {
            watch.changed(self.ttl).await?;
            let look = async {
                // The key of the commands begins with the name of the lock, so the same watch reports the end of a pause.
                if placement.is_some_and(Placement::is_paused) {
                    read_commands(&self.store, placement).await?;
                }
                self.looks_free().await
            };
            let is_urgent = placement.is_some_and(Placement::is_assignee);
            let is_free = if is_urgent { look.await } else { watches.in_turn(look).await };
            if is_free? {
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
        // A paused job may stay with its holder. Each member that learns of the pause passes the job on to the next.
        read_commands(&self.store, Some(placement)).await?;
        pending().await
    }

    /// Leaves a free lock to the job's assignee for a while, unless an attempt has just failed, perhaps there.
    async fn may_try(
        &self,
        watches: &Watches,
        placement: Option<&Placement>,
    ) -> Result<bool, Unanswered> {
        let Some(placement) = placement.filter(|placement| !placement.is_assignee()) else {
            return Ok(true);
        };
        tokio::select! {
            biased;
            is_free = self.until_assignee_has_tried(watches, placement) => is_free,
            () = placement.leave_lock_to_assignee() => self.looks_free().await,
        }
    }

    /// Returns `false` once the lock is taken, and `true` if it is free because an attempt has just failed. An unhealthy
    /// process is no alternative then.
    async fn until_assignee_has_tried(
        &self,
        watches: &Watches,
        placement: &Placement,
    ) -> Result<bool, Unanswered> {
        let mut watch = watches.watch(&self.store.service, &self.name);
        while watches.in_turn(self.looks_free()).await? {
            let record = reserved_names::job_record(&self.store.job);
            let (text, _) = watches.in_turn(self.store.read(&record)).await?;
            let has_failed =
                Record::parse(&text).is_ok_and(|it| has_just_failed(&it, wall_clock()));
            if has_failed && placement.is_healthy() {
                return Ok(true);
            }
            watch.changed(self.ttl).await?;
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

/// Reads the operator's commands, and tells the job's spread whether it is paused.
pub(super) async fn read_commands(
    store: &RetryingStore<impl LockService>,
    placement: Option<&Placement>,
) -> Result<Commands, Unanswered> {
    let key = reserved_names::job_commands(&store.job);
    let (text, _) = store.read(&key).await?;
    let commands: Commands = parse_or_default(&key, &text);
    if let Some(placement) = placement {
        placement.set_paused(commands.paused);
    }
    Ok(commands)
}

/// Returns once the order is `wanted` or a later one. Never returns if the [`JobLock`] is dropped before that.
async fn ordered(mut orders: watch::Receiver<KeeperOrder>, wanted: KeeperOrder) {
    if orders.wait_for(|order| *order >= wanted).await.is_err() {
        pending::<()>().await;
    }
}

/// The pauses before the reads of [`Claim::until_handed_over`].
const HANDOVER_POLLS_MS: [u64; 5] = [25, 50, 100, 200, 400];
