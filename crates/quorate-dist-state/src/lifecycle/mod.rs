//! [`Lifecycle`]: the health and the shutdown of this process, over every link.

mod platform;
pub(crate) mod shutdown_steps;

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use quorate_core::{BoxFuture, StoreFuture};

use self::shutdown_steps::ShutdownSteps;

/// The health and the shutdown of this process, and of its node or connection: see
/// [`State::lifecycle`](crate::State::lifecycle). It is cheap to clone.
///
/// A [`Runner`](crate::Runner) takes all steps of a graceful shutdown for you. Use this type if something else owns the
/// tasks of your service.
#[derive(Clone)]
pub struct Lifecycle {
    steps: ShutdownSteps,
    hooks: Arc<dyn LifecycleHooks>,
}

// The steps are never undone, and the hooks only report the state of a backend or ask it to stop.
impl UnwindSafe for Lifecycle {}
impl RefUnwindSafe for Lifecycle {}

impl Lifecycle {
    pub(crate) fn new(steps: ShutdownSteps, hooks: Arc<dyn LifecycleHooks>) -> Self {
        Self { steps, hooks }
    }

    /// Whether the critical health checks of the node in this process pass, and the program hasn't reported itself as
    /// unhealthy. Always `true` without a node. Registrations are withdrawn while it is `false`.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        self.hooks.is_healthy()
    }

    /// Begins the shutdown: jobs and the primary finish, and registrations are withdrawn. Reads and writes still work.
    pub fn begin_stop(&self) {
        // The backend must know first. A task that is woken asks it for the cause, and a node that is not stopping yet
        // would take that for its own failure and wait for the reason.
        self.hooks.begin_stop();
        self.steps.begin_stop();
    }

    /// Whether the shutdown has begun.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.hooks.is_stopping() || self.steps.is_stopping()
    }

    /// Returns when the shutdown begins, or the node or connection has failed. This is cancel safe.
    pub async fn stopping(&self) {
        tokio::select! {
            biased;
            () = self.steps.stopping() => {}
            () = self.hooks.stopping() => {}
        }
    }

    /// Keeps the node in this process running for at most `max` after a request to stop, until the result is dropped.
    #[must_use]
    pub fn delay_stop(&self, max: Duration) -> Box<dyn Send> {
        self.hooks.delay_stop(max)
    }

    /// Completes the shutdown: waits up to a second for the release of locks, and stops the node in this process, if
    /// there is one. The shutdown continues if the future is dropped.
    ///
    /// # Errors
    ///
    /// The cause, if the node or connection has failed.
    pub fn stop(&self) -> StoreFuture<'_, ()> {
        self.hooks.stop(&self.steps)
    }

    /// Whether the node in this process has stopped, or the connection has failed permanently.
    #[must_use]
    pub fn has_stopped(&self) -> bool {
        self.hooks.has_stopped()
    }

    pub(crate) const fn steps(&self) -> &ShutdownSteps {
        &self.steps
    }

    pub(crate) fn hooks(&self) -> &dyn LifecycleHooks {
        &*self.hooks
    }
}

impl fmt::Debug for Lifecycle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lifecycle").field("steps", &self.steps).finish_non_exhaustive()
    }
}

/// What a backend adds to the [`ShutdownSteps`]. The defaults suit one that has no node in this process, and never fails.
pub trait LifecycleHooks: Send + Sync {
    /// See [`Lifecycle::is_healthy`].
    fn is_healthy(&self) -> bool {
        true
    }

    /// The default grace period of a runner. The caller promises to honour it.
    fn claim_drain_grace(&self) -> Duration {
        Duration::ZERO
    }

    /// Installs signal handlers. The future resolves at the next SIGTERM or Ctrl-C.
    fn stop_signal(&self) -> io::Result<BoxFuture<'static, ()>> {
        platform::stop_signal()
    }

    /// Informs a backend that doesn't share the steps.
    fn begin_stop(&self) {}

    /// Whether the backend is stopping, although the steps may not have begun.
    fn is_stopping(&self) -> bool {
        false
    }

    /// Returns when the backend is stopping or has failed, although the steps may not have begun.
    fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    /// See [`Lifecycle::delay_stop`].
    fn delay_stop(&self, _max: Duration) -> Box<dyn Send> {
        Box::new(())
    }

    /// How long [`stop`](Self::stop) may wait for another node to take over, on top of the usual time for a stop.
    fn leave_timeout(&self) -> Duration {
        Duration::ZERO
    }

    /// See [`Lifecycle::stop`].
    fn stop<'a>(&'a self, steps: &'a ShutdownSteps) -> StoreFuture<'a, ()> {
        steps.begin_stop();
        Box::pin(async {
            steps.close().await;
            self.stopped().await
        })
    }

    /// See [`Lifecycle::has_stopped`].
    fn has_stopped(&self) -> bool {
        false
    }

    /// See [`LockService::stopped`](quorate_core::LockService::stopped).
    fn stopped(&self) -> StoreFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// The hooks of a backend that needs none.
pub(crate) struct NoHooks;

impl LifecycleHooks for NoHooks {}
