//! [`Lifecycle`]: the progress of a graceful shutdown, which is the same over every link.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

/// How far this process has come in its shutdown. Clones share the state, and no step is ever undone.
///
/// 1. *Stopping*: jobs and the primary finish, and registrations are withdrawn. Requests are served as usual.
/// 2. *Draining*: a runner waits for its servers and tasks, so watches end and long waits for locks are cut short.
/// 3. *Closing*: all waits for locks end, and the process waits a moment for the release of those that it holds.
#[derive(Debug, Clone, Default)]
pub struct Lifecycle(Arc<Steps>);

#[derive(Debug, Default)]
struct Steps {
    stopping: Step,
    draining: Step,
    closing: Step,
    /// Has a receiver for each lock and registration that is not released yet.
    unreleased: watch::Sender<()>,
    /// Has a receiver for each runner that runs.
    runners: watch::Sender<()>,
}

/// Counts a lock, a registration or a runner until all its clones are dropped.
#[derive(Debug, Clone)]
pub struct InUse {
    _counted: watch::Receiver<()>,
}

// Neither type runs code of a caller, so a panic leaves them intact.
impl UnwindSafe for Lifecycle {}
impl RefUnwindSafe for Lifecycle {}
impl UnwindSafe for InUse {}
impl RefUnwindSafe for InUse {}

impl Lifecycle {
    /// Begins the shutdown.
    pub fn begin_stop(&self) {
        self.0.stopping.begin();
    }

    /// Whether the shutdown has begun.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.0.stopping.began.get().is_some()
    }

    /// Returns when the shutdown has begun.
    pub async fn stopping(&self) {
        self.0.stopping.reached().await;
    }

    pub(super) fn begin_drain(&self) {
        self.0.draining.begin();
    }

    /// Returns when a runner has begun to wait for its tasks.
    pub(super) fn draining(&self) -> impl Future<Output = ()> + Send + use<> {
        let steps = Arc::clone(&self.0);
        async move {
            steps.draining.reached().await;
        }
    }

    /// Returns when a caller that has waited for a lock since `began` must give up.
    ///
    /// A request still gets its lock during the drain, but a standby that would wait for hours must not hold it up.
    pub async fn lock_wait_ends(&self, began: Instant) {
        let waited_too_long = async {
            let drain_began = self.0.draining.reached().await;
            let end = drain_began.max(began) + DRAIN_LOCK_WAIT_MAX;
            sleep(end.since(BootClock.now())).await;
        };
        tokio::select! {
            biased;
            _ = self.0.closing.reached() => {}
            () = waited_too_long => {}
        }
    }

    /// Ends all waits for locks, now and in the future.
    pub fn end_lock_waits(&self) {
        self.0.closing.begin();
    }

    /// Ends all waits for locks, and waits up to a second until all locks and registrations are released. Repeated
    /// calls share that second.
    pub async fn close(&self) {
        let deadline = self.0.closing.begin() + RELEASE_MAX;
        // After a timeout, the locks of the holders that have not finished expire.
        let _ = timeout(deadline.since(BootClock.now()), self.0.unreleased.closed()).await;
    }

    /// Makes [`close`](Self::close) wait until the result is dropped.
    #[must_use]
    pub fn delay_close(&self) -> InUse {
        InUse { _counted: self.0.unreleased.subscribe() }
    }

    pub(super) fn add_runner(&self) -> InUse {
        InUse { _counted: self.0.runners.subscribe() }
    }

    /// Whether a runner will take the steps of the shutdown.
    #[must_use]
    pub fn has_runner(&self) -> bool {
        !self.0.runners.is_closed()
    }
}

#[derive(Debug, Default)]
struct Step {
    began: OnceLock<Instant>,
    /// Unlike a watch channel, this wakes tasks in a fixed order, which keeps simulations repeatable.
    waiters: Notify,
}

impl Step {
    /// Returns the time of the first call.
    fn begin(&self) -> Instant {
        let began = *self.began.get_or_init(|| BootClock.now());
        self.waiters.notify_waiters();
        began
    }

    /// Waits until the step has begun, and returns the time at which it did.
    async fn reached(&self) -> Instant {
        loop {
            let notified = self.waiters.notified();
            if let Some(began) = self.began.get() {
                return *began;
            }
            notified.await;
        }
    }
}

/// How long a shutdown waits for releases. A holder that does not finish must not delay it by much.
const RELEASE_MAX: Duration = Duration::from_secs(1);

/// The longest wait for a lock during the drain: more than the default timeout of a call, and well below the default
/// drain timeout.
const DRAIN_LOCK_WAIT_MAX: Duration = Duration::from_secs(10);
