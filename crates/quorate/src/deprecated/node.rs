//! The superseded methods of [`Node`].

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};
use quorate_lock::Job;
use quorate_tokio::StopSignals;
use tokio::sync::watch;

use crate::runtime::handles::ephemeral::live_recovery::begin;
use crate::runtime::handles::failover;
use crate::runtime::handles::shutdown::claim_drain_grace;
use crate::runtime::inner::Inner;
use crate::runtime::{Node, RecoverError, Runner, State, StopReason};

#[doc(hidden)]
impl<S> Node<S> {
    /// Begins to describe the servers and tasks that run with this node, and stop before it.
    #[deprecated(note = "use `state().runner()`")]
    pub fn runner(&self) -> Runner {
        self.state().runner()
    }

    /// A job that runs on one node only, over the shared state. Call it on every node; the node that holds
    /// the job's lock runs it. `docs/guides/jobs.md` has examples.
    #[deprecated(note = "use `state().job(name)`")]
    pub fn job(&self, name: impl AsRef<str>) -> Job<State> {
        self.state().job(name)
    }

    /// The current time on the node's clock.
    #[must_use]
    #[deprecated(note = "use `parts::BootClock`")]
    pub fn now(&self) -> Instant {
        BootClock.now()
    }

    /// Whether load balancers should send requests to this process: see [`readiness`](Self::readiness).
    #[must_use]
    #[deprecated(note = "use `readiness`, which also gives the reason")]
    pub fn is_ready(&self) -> bool {
        self.readiness().is_ok()
    }

    /// Like [`recover_live`](Self::recover_live), but relies on the node's last periodic survey, which is a few seconds old.
    #[deprecated(note = "use `recover_live`, which queries the other nodes first")]
    pub fn recover(&self) -> Result<(), RecoverError> {
        if !self.config().ephemeral.enabled {
            return Err(RecoverError::NotEphemeral);
        }
        let survey = self.inner.discovery.survey().ok_or(RecoverError::TooEarly)?;
        begin(&self.inner, &survey)
    }

    /// Runs the node until this process gets SIGTERM or SIGINT (Ctrl-C), then stops the node as
    /// [`shutdown`](Self::shutdown) does. At a second signal it returns at once, also if the disk
    /// hangs. SIGHUP is left to your program.
    ///
    /// # Errors
    ///
    /// [`StopReason`] with the fix in its text, if the node stops by itself or its disk fails.
    ///
    /// # Cancel safety
    ///
    /// The node keeps running. These signals no longer end the process by themselves.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with I/O enabled, or if the system accepts no signal handler.
    #[deprecated(note = "use `state().runner().run_until_signal()`")]
    pub async fn run_until_signal(&self) -> Result<(), StopReason> {
        let mut signals = StopSignals::without_hangup().expect("the system takes a signal handler");
        let mut is_stopping = false;
        loop {
            tokio::select! {
                biased;
                reason = self.stopped() => return match reason {
                    StopReason::Asked => Ok(()),
                    reason => Err(reason),
                },
                () = signals.next() => {}
            }
            if is_stopping {
                return Ok(());
            }
            self.stop();
            is_stopping = true;
        }
    }

    /// Prepares a stop while the node still serves requests. Calls that wait for a lock fail with
    /// [`Stopping`](crate::Failure::Stopping), [`Lock::ends`](crate::Lock::ends) returns, and a primary gives
    /// up its role. Returns when all locks of this process are released, after 1 s at the latest, and when
    /// the program of the primary has finished. [`stop`](Self::stop) does this first.
    ///
    /// # Cancel safety
    ///
    /// The locks and the role are released even if the future is dropped.
    #[deprecated(note = "use `state().runner()` or `shutdown`, which both drain first")]
    pub async fn drain(&self) {
        // An error means that the runtime of the node has ended.
        let _ = self.inner.calls.runtime().spawn(drain(self.untyped())).await;
    }

    /// Lets a server of this process answer its open requests before the node stops. The node waits until the
    /// result is dropped, for at most `max`.
    #[must_use]
    #[deprecated(note = "add the server to `state().runner()`, or use `Lifecycle::delay_stop`")]
    pub fn delay_stop(&self, max: Duration) -> StopDelay {
        let delays = self.inner.stop.delay(max);
        StopDelay { inner: self.inner.clone(), _delays: delays }
    }

    /// The option `api.drain_grace`, for a server that accepts connections for this long after
    /// [`stopping`](Self::stopping). If the option is set and nothing asks for it, a stopping node logs a warning.
    #[must_use]
    #[deprecated(note = "add the server to `state().runner()`, which applies the grace period")]
    pub fn drain_grace(&self) -> Duration {
        claim_drain_grace(self)
    }
}

async fn drain(node: Node) {
    let steps = node.inner.stop.steps();
    steps.begin_stop();
    tokio::join!(steps.wait_for_releases(), failover::give_up(&node));
}

/// Keeps a stopping node running until a server of this process has answered its open requests: see
/// [`Node::delay_stop`].
#[derive(Debug)]
pub struct StopDelay {
    inner: Arc<Inner>,
    _delays: watch::Receiver<()>,
}

impl StopDelay {
    /// As [`Node::stopping`].
    pub fn stopping(&self) -> impl Future<Output = ()> + Send + 'static + use<> {
        self.inner.stop.stopping()
    }
}
