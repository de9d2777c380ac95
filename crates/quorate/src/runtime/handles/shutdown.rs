//! Graceful shutdown. It begins with draining: waiting calls end, locks and the role of the primary are released, and
//! servers in this process answer their open requests.

use std::future::Future;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use super::ephemeral::leave;
use super::failover;
use super::node::Node;
use crate::runtime::error::StopReason;
use crate::runtime::inner::Inner;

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

    /// Begins a [`shutdown`](Self::shutdown) without waiting for it. [`stopped`](Self::stopped) returns when it is complete.
    pub fn stop(&self) {
        self.inner.stop.request();
    }

    /// Returns when the node begins to stop, or has stopped by itself.
    pub fn stopping(&self) -> impl Future<Output = ()> + Send + 'static + use<S> {
        self.inner.stop.stopping()
    }
}

/// For the API server: the value becomes `true` when the node is about to report its end. The node waits until the
/// receiver is dropped, so that the port is free by then.
#[must_use]
pub fn hold_port<S>(node: &Node<S>) -> watch::Receiver<bool> {
    node.inner.stop.hold_port()
}

/// Asks the node to stop without waiting for the servers, locks and the primary of this process. An ephemeral node
/// still hands over its vote, within `cluster.leave_timeout`.
pub fn stop_without_drain<S>(node: &Node<S>) {
    if node.inner.config.cluster.ephemeral {
        node.inner.stop.skip_drain();
    } else {
        stop_now(node);
    }
}

/// The option `api.drain_grace`, for a server that promises to honour it. If the option is set and nothing claims it, a
/// stopping node logs a warning.
#[must_use]
pub fn claim_drain_grace<S>(node: &Node<S>) -> Duration {
    node.inner.stop.honour_grace();
    node.inner.config.api.drain_grace
}

/// Waits for the request to stop, and then drains and stops the node.
pub(crate) async fn on_request(node: Node) {
    let Inner { stop, config, .. } = &*node.inner;
    let drained = async {
        stop.requested().await;
        if !config.api.drain_grace.is_zero() && !stop.is_grace_honoured() {
            tracing::warn!("`api.drain_grace` has no effect: run your server with `State::runner`");
        }
        stop.steps().begin_stop();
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
    if stop.steps().has_runner() {
        stop.servers_ended().await;
    } else {
        let _ = timeout(config.api.drain_grace, stop.servers_ended()).await;
    }
    stop.steps().close().await;
}

/// Asks the node to stop at once, without waiting for the servers, locks and the primary of this process.
/// It still transfers its leadership and completes its writes. An ephemeral node keeps its vote, as in a crash.
pub fn stop_now<S>(node: &Node<S>) {
    let Inner { config, published, me, .. } = &*node.inner;
    if config.cluster.ephemeral && published.status().configuration.votes(me) {
        tracing::warn!(
            "this node stops without handing over its vote, so the cluster treats that as a crash"
        );
    }
    node.inner.stop.end_waits();
    node.inner.stop.order();
}
