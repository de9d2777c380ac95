//! [`ShutdownSteps`]: the progress of a graceful shutdown, which is the same over every link.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant, mutant};
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

/// How far this process has come in its shutdown. Clones share the state, and no step is ever undone.
///
/// 1. *Stopping*: jobs and the primary finish, registrations are withdrawn, and long waits for locks end. Requests are
///    served as usual.
/// 2. *Draining*: jobs and the primary have finished, and a runner waits for its other tasks, so watches end.
/// 3. *Closing*: all waits for locks end, and the process waits a moment for the release of those that it holds.
#[derive(Debug, Clone, Default)]
pub struct ShutdownSteps(Arc<Steps>);

#[derive(Debug, Default)]
struct Steps {
    stopping: Step,
    draining: Step,
    closing: Step,
    /// Until when [`ShutdownSteps::close`] waits for releases.
    close_by: OnceLock<Instant>,
    /// Has a receiver for each job and failover agent that has not finished yet.
    work: watch::Sender<()>,
    /// Has a receiver for each lock and registration that is not released yet.
    unreleased: watch::Sender<()>,
    /// Has a receiver for each runner that runs.
    runners: watch::Sender<()>,
}

/// Counts a job, a failover agent, a lock, a registration or a runner until all its clones are dropped.
#[derive(Debug, Clone)]
pub struct InUse {
    _counted: watch::Receiver<()>,
}

// Neither type runs code of a caller, so a panic leaves them intact.
impl UnwindSafe for ShutdownSteps {}
impl RefUnwindSafe for ShutdownSteps {}
impl UnwindSafe for InUse {}
impl RefUnwindSafe for InUse {}

impl ShutdownSteps {
    /// Begins the shutdown.
    pub fn begin_stop(&self) {
        self.0.stopping.begin();
    }

    /// Whether the shutdown has begun.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.0.stopping.has_begun()
    }

    /// Returns when the shutdown has begun.
    pub async fn stopping(&self) {
        self.0.stopping.reached().await;
    }

    /// Makes [`drain_after_work`](Self::drain_after_work) wait until the result is dropped.
    pub(crate) fn add_work(&self) -> InUse {
        InUse { _counted: self.0.work.subscribe() }
    }

    /// Waits up to `max` for all jobs and the primary, including those that run outside of the runner, and then ends the
    /// watches. Work that saw its watch end could take that for the end of its input, and report a half-done run as
    /// finished.
    pub(crate) async fn drain_after_work(&self, max: Duration) {
        if timeout(max, self.0.work.closed()).await.is_err() {
            tracing::warn!("a job or the primary has not finished within the drain timeout");
        }
        self.0.draining.begin();
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.0.draining.has_begun()
    }

    /// Returns when a watch should end.
    ///
    /// The pause lets a loop that also selects on `stopping` take that branch, and keeps one that ignores the end from
    /// spinning.
    pub(crate) fn watches_end(&self) -> impl Future<Output = ()> + Send + use<> {
        let steps = Arc::clone(&self.0);
        async move {
            steps.draining.reached().await;
            // The watches of an embedded node also work outside of a tokio runtime.
            if Handle::try_current().is_ok() {
                sleep(WATCH_END_PAUSE).await;
            }
        }
    }

    /// Returns when a caller that has waited for a lock since `began` must give up. `stopping` resolves when the shutdown
    /// begins, which a link may know before these steps do.
    pub async fn lock_wait_ends(&self, began: Instant, stopping: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            () = self.0.closing.reached() => {}
            () = long_lock_wait_ends(began, stopping) => {}
        }
    }

    /// Ends all waits for locks, now and in the future.
    pub fn end_lock_waits(&self) {
        self.0.closing.begin();
    }

    /// Ends all waits for locks, and waits up to a second until all locks and registrations are released.
    async fn wait_for_releases(&self) {
        self.end_lock_waits();
        // After a timeout, the locks of the holders that have not finished expire.
        let _ = timeout(RELEASE_MAX, self.0.unreleased.closed()).await;
    }

    /// As [`wait_for_releases`](Self::wait_for_releases), for the last step of a shutdown. The runner and its link both
    /// take that step, so all calls share one second.
    pub async fn close(&self) {
        let now = BootClock.now();
        let deadline = self.0.close_by.get_or_init(|| now + RELEASE_MAX);
        let _ = timeout(deadline.since(now), self.wait_for_releases()).await;
    }

    /// Makes [`close`](Self::close) wait until the result is dropped.
    #[must_use]
    pub fn delay_close(&self) -> InUse {
        InUse { _counted: self.0.unreleased.subscribe() }
    }

    pub(crate) fn add_runner(&self) -> InUse {
        InUse { _counted: self.0.runners.subscribe() }
    }

    pub(crate) fn has_several_runners(&self) -> bool {
        self.0.runners.receiver_count() > 1
    }

    /// Whether a runner will take the steps of the shutdown.
    #[must_use]
    pub fn has_runner(&self) -> bool {
        !self.0.runners.is_closed()
    }
}

/// Returns when the process is `stopping` and the wait that `began` has become long. A request thus still gets its lock,
/// whereas a standby that has waited for hours gives up at once.
pub(crate) async fn long_lock_wait_ends(began: Instant, stopping: impl Future<Output = ()>) {
    stopping.await;
    if mutant!("drain-fails-lock-waits") {
        return;
    }
    let end = began + STOPPING_LOCK_WAIT_MAX;
    sleep(end.since(BootClock.now())).await;
}

#[derive(Debug, Default)]
struct Step {
    has_begun: AtomicBool,
    /// Unlike a watch channel, this wakes tasks in a fixed order, which keeps simulations repeatable.
    waiters: Notify,
}

impl Step {
    fn begin(&self) {
        self.has_begun.store(true, Ordering::SeqCst);
        self.waiters.notify_waiters();
    }

    fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::SeqCst)
    }

    async fn reached(&self) {
        let notified = self.waiters.notified();
        if !self.has_begun() {
            notified.await;
        }
    }
}

/// How long a shutdown waits for releases. A holder that does not finish must not delay it by much.
const RELEASE_MAX: Duration = Duration::from_secs(1);

/// The longest wait for a lock during a shutdown: more than the default timeout of a call, and well below the default
/// drain timeout.
const STOPPING_LOCK_WAIT_MAX: Duration = Duration::from_secs(10);

pub(crate) const WATCH_END_PAUSE: Duration = Duration::from_millis(100);
