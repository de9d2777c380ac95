//! [`Stop`]: the progress of a node's shutdown.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::millis;
use quorate_dist_state::internal::ShutdownSteps;
use quorate_tokio::Ended;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::runtime::error::StopReason;

/// The steps of a stop.
#[derive(Debug)]
pub(crate) struct Stop {
    /// The first steps, which the node shares with all handles of its state.
    steps: ShutdownSteps,
    /// Has a receiver for each server that delays the stop of the node.
    delays: watch::Sender<()>,
    /// Whether servers must close their ports now. Has a receiver for each port.
    ports: watch::Sender<bool>,
    /// The longest delay.
    delay_max_ms: AtomicU64,
    /// Whether a server waits for `api.drain_grace` before it closes.
    is_grace_honoured: AtomicBool,
    /// A graceful stop is requested.
    request: Notify,
    /// The stop no longer waits for the work of this process.
    skip_drain: Notify,
    /// The node's loop ends.
    order: Notify,
    /// The node's leave message has spread by gossip.
    left: Notify,
    /// A stopping node has transferred its leadership, or does not lead, and has answered all writes.
    transferred: Notify,
    /// The removal of an ephemeral node is committed.
    removed: Notify,
    /// Whether the node stops to recover its cluster.
    is_recovering: AtomicBool,
    ended: Arc<Ended<StopReason>>,
}

impl Stop {
    pub(crate) fn new() -> Self {
        Self {
            steps: ShutdownSteps::default(),
            delays: watch::Sender::default(),
            ports: watch::Sender::default(),
            delay_max_ms: AtomicU64::new(0),
            is_grace_honoured: AtomicBool::new(false),
            request: Notify::new(),
            skip_drain: Notify::new(),
            order: Notify::new(),
            left: Notify::new(),
            transferred: Notify::new(),
            removed: Notify::new(),
            is_recovering: AtomicBool::new(false),
            ended: Arc::default(),
        }
    }

    /// Why the node has stopped, once it has.
    pub(crate) fn ended(&self) -> &Ended<StopReason> {
        &self.ended
    }

    /// Returns when the node begins to stop, or has stopped by itself.
    pub(crate) fn stopping(&self) -> impl Future<Output = ()> + Send + 'static + use<> {
        let steps = self.steps.clone();
        let ended = self.ended.clone();
        async move {
            tokio::select! {
                biased;
                () = steps.stopping() => {}
                _ = ended.wait() => {}
            }
        }
    }

    pub(crate) const fn steps(&self) -> &ShutdownSteps {
        &self.steps
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.steps.is_stopping()
    }

    pub(crate) fn delay(&self, max: Duration) -> watch::Receiver<()> {
        self.delay_max_ms.fetch_max(millis(max), Ordering::Relaxed);
        self.delays.subscribe()
    }

    pub(crate) async fn servers_ended(&self) {
        let delay_max = Duration::from_millis(self.delay_max_ms.load(Ordering::Relaxed));
        // An error means that a server does not finish.
        let _ = timeout(delay_max, self.delays.closed()).await;
    }

    pub(crate) fn hold_port(&self) -> watch::Receiver<bool> {
        self.ports.subscribe()
    }

    pub(crate) async fn release_ports(&self) {
        self.ports.send_replace(true);
        // An error means that the runtime of a server is blocked.
        let _ = timeout(Duration::from_secs(1), self.ports.closed()).await;
    }

    pub(crate) fn honour_grace(&self) {
        self.is_grace_honoured.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_grace_honoured(&self) -> bool {
        self.is_grace_honoured.load(Ordering::Relaxed)
    }

    pub(crate) fn request(&self) {
        self.request.notify_one();
    }

    /// Requests a stop that doesn't wait for the work of this process.
    pub(crate) fn skip_drain(&self) {
        self.end_waits();
        self.request();
        self.skip_drain.notify_one();
    }

    pub(crate) fn drain_skipped(&self) -> Notified<'_> {
        self.skip_drain.notified()
    }

    /// Begins the stop, and ends all waits for locks.
    pub(crate) fn end_waits(&self) {
        self.steps.begin_stop();
        self.steps.end_lock_waits();
    }

    pub(crate) fn request_recovery(&self) {
        self.is_recovering.store(true, Ordering::SeqCst);
        self.request();
    }

    pub(crate) fn is_recovering(&self) -> bool {
        self.is_recovering.load(Ordering::SeqCst)
    }

    pub(crate) fn was_removed(&self) {
        self.removed.notify_one();
    }

    pub(crate) fn removed(&self) -> Notified<'_> {
        self.removed.notified()
    }

    pub(crate) fn requested(&self) -> Notified<'_> {
        self.request.notified()
    }

    /// Orders the node's loop to end.
    pub(crate) fn order(&self) {
        self.order.notify_one();
    }

    pub(crate) fn ordered(&self) -> Notified<'_> {
        self.order.notified()
    }

    pub(crate) fn has_left(&self) {
        self.left.notify_one();
    }

    pub(crate) fn left(&self) -> Notified<'_> {
        self.left.notified()
    }

    pub(crate) fn has_transferred(&self) {
        self.transferred.notify_one();
    }

    pub(crate) fn transferred(&self) -> Notified<'_> {
        self.transferred.notified()
    }
}
