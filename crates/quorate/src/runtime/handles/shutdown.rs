//! Graceful shutdown. It begins with draining: waiting calls end, locks and the role of the primary are released, and
//! servers in this process answer their open requests.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use quorate_tokio::StopSignals;
use tokio::sync::watch;
use tokio::time::timeout;

use super::ephemeral::leave;
use super::failover;
use super::node::Node;
use crate::runtime::error::StopReason;
use crate::runtime::inner::Inner;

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

impl<S> Node<S> {
    /// Waits until the node stops for any reason.
    pub async fn stopped(&self) -> StopReason {
        self.inner.stop.ended().wait().await
    }

    /// Stops the node. Its jobs and its primary finish, and locks get a second to be released. The node then transfers
    /// its leadership, answers all open requests and completes its writes. An ephemeral node also hands over its vote and
    /// leaves the cluster.
    ///
    /// This suits scripts and tests. A service uses a [runner](crate::State::runner), which also handles signals.
    ///
    /// # Cancel safety
    ///
    /// The node stops even if the future is dropped.
    pub async fn shutdown(self) {
        self.stop();
        self.stopped().await;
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
    #[doc(hidden)]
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

    /// Asks the node to stop; [`stopped`](Self::stopped) returns when it has.
    #[doc(hidden)]
    pub fn stop(&self) {
        self.inner.stop.request();
    }

    /// Prepares a stop while the node still serves requests. Calls that wait for a lock fail with
    /// [`Stopping`](crate::Failure::Stopping), [`Lock::ends`](crate::Lock::ends) returns, and a primary gives
    /// up its role. Returns when all locks of this process are released, after 1 s at the latest, and when
    /// the program of the primary has finished. [`stop`](Self::stop) does this first.
    ///
    /// # Cancel safety
    ///
    /// The locks and the role are released even if the future is dropped.
    #[doc(hidden)]
    pub async fn drain(&self) {
        // An error means that the runtime of the node has ended.
        let _ = self.inner.calls.runtime().spawn(drain(self.untyped())).await;
    }

    /// Lets a server of this process answer its open requests before the node stops. The node waits until the
    /// result is dropped, for at most `max`.
    ///
    /// ```no_run
    /// # struct Server;
    /// # impl Server { async fn serve_until(self, _: impl Future<Output = ()>) {} }
    /// # fn run(node: quorate::Node, server: Server) {
    /// let delay = node.delay_stop(std::time::Duration::from_secs(15));
    /// tokio::spawn(async move {
    ///     server.serve_until(delay.stopping()).await; // in axum: `with_graceful_shutdown`
    ///     drop(delay);
    /// });
    /// # }
    /// ```
    #[must_use]
    #[doc(hidden)]
    pub fn delay_stop(&self, max: Duration) -> StopDelay {
        let delays = self.inner.stop.delay(max);
        StopDelay { inner: self.inner.clone(), _delays: delays }
    }

    /// For the API server: the value becomes `true` when the node is about to report its end. The node waits until the
    /// receiver is dropped, so that the port is free by then.
    #[doc(hidden)]
    #[must_use]
    pub fn hold_port(&self) -> watch::Receiver<bool> {
        self.inner.stop.hold_port()
    }

    /// The option `api.drain_grace`, for a server that accepts connections for this long after
    /// [`stopping`](Self::stopping). If the option is set and nothing asks for it, a stopping node logs a warning.
    #[must_use]
    #[doc(hidden)]
    pub fn drain_grace(&self) -> Duration {
        self.inner.stop.honour_grace();
        self.inner.config.api.drain_grace
    }

    /// Returns when the node begins to stop, or has stopped by itself.
    pub fn stopping(&self) -> impl Future<Output = ()> + Send + 'static + use<S> {
        self.inner.stop.stopping()
    }

    /// Asks the node to stop without waiting for the servers, locks and the primary of this process. An ephemeral node
    /// still hands over its vote, within `cluster.leave_timeout`.
    #[doc(hidden)]
    pub fn stop_without_drain(&self) {
        if self.inner.config.ephemeral.enabled {
            self.inner.stop.skip_drain();
        } else {
            self.stop_now();
        }
    }

    /// Asks the node to stop at once, without waiting for the servers, locks and the primary of this process.
    /// It still transfers its leadership and completes its writes. An ephemeral node keeps its vote, as in a crash.
    #[doc(hidden)]
    pub fn stop_now(&self) {
        let Inner { config, published, me, .. } = &*self.inner;
        if config.ephemeral.enabled && published.status().configuration.votes(me) {
            tracing::warn!(
                "this node stops without handing over its vote, so the cluster treats that as a crash"
            );
        }
        self.inner.stop.end_waits();
        self.inner.stop.order();
    }
}

/// Waits for the request to stop, and then drains and stops the node.
pub(crate) async fn on_request(node: Node) {
    let Inner { stop, config, .. } = &*node.inner;
    let drained = async {
        stop.requested().await;
        if !config.api.drain_grace.is_zero() && !stop.is_grace_honoured() {
            tracing::warn!("`api.drain_grace` has no effect: run your server with `State::runner`");
        }
        stop.lifecycle().begin_stop();
        tokio::join!(
            close_after_requests(&node.inner),
            failover::give_up(&node),
            stop.servers_ended()
        );
    };
    let drained = async {
        tokio::select! {
            biased;
            () = drained => {}
            () = stop.drain_skipped() => {}
        }
    };
    let left = async {
        let (leave_by, ()) = tokio::join!(leave::begin_leaving(&node.inner), drained);
        if let Some(end) = leave_by {
            leave::leave(&node.inner, end).await;
        }
    };
    tokio::select! {
        biased;
        _ = stop.ended().wait() => {}
        () = left => stop.order(),
    }
}

/// Requests still get their locks until a runner has drained them, or without a runner during the grace period.
async fn close_after_requests(Inner { stop, config, .. }: &Inner) {
    if stop.lifecycle().has_runner() {
        stop.servers_ended().await;
    } else {
        let _ = timeout(config.api.drain_grace, stop.servers_ended()).await;
    }
    stop.lifecycle().close().await;
}

async fn drain(node: Node) {
    let lifecycle = node.inner.stop.lifecycle();
    lifecycle.begin_stop();
    tokio::join!(lifecycle.wait_for_releases(), failover::give_up(&node));
}
