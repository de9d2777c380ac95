//! Runs the node's loop, and shuts the node down in order.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{Clock as _, Machine as _, Outbox};
use quorate_tokio::{BootClock, Perform as _, Transport, WithPermit, blocking, drive};
use tokio::sync::mpsc;

use super::effects::Performer;
use crate::runtime::error::StopReason;
use crate::runtime::inner::Inner;
use crate::{Effect, NodeInput, NodeMachine};

/// Publishes the end of the node, even if its runtime ends. Dropped after the last turn of the
/// loop, which may still publish a status.
pub(super) struct StoppedOnDrop(pub(super) Arc<Inner>);

impl Drop for StoppedOnDrop {
    fn drop(&mut self) {
        self.0.published.clear_leader();
        self.0.calls.end();
        // After a panic, `supervise` reports the end once the port is free.
        if !std::thread::panicking() {
            self.0.end(StopReason::RuntimeEnded);
        }
    }
}

/// Waits for the end of the node. After a panic, frees its port and reports the bug.
pub(super) async fn supervise(
    inner: Arc<Inner>,
    running: impl Future<Output = ()> + Send + 'static,
) {
    if tokio::spawn(running).await.is_err_and(|error| error.is_panic()) {
        inner.network.transport().close(Duration::ZERO).await;
        inner.end(StopReason::Panicked);
    }
}

/// Runs the node until it is asked to stop or its disk fails.
pub(super) async fn run(
    stopped_on_drop: StoppedOnDrop,
    mut machine: NodeMachine,
    mut performer: Performer,
    first: Vec<Effect>,
    mut inputs: mpsc::Receiver<WithPermit<NodeInput>>,
    mut failure: mpsc::Receiver<StopReason>,
) {
    let inner = performer.inner.clone();
    let clock = BootClock;
    let mut reason = None;
    for effect in first {
        if let Err(stop) = performer.perform(clock.now(), effect) {
            reason = Some(stop);
        }
    }
    if reason.is_none() {
        let (stop, pulse) = (inner.stop.ordered(), inner.published.pulse());
        let ended = quorate_tokio::run(
            &mut machine,
            &mut inputs,
            &mut performer,
            pulse,
            stop,
            &mut failure,
        );
        reason = ended.await.err();
    }
    // Resign and answer all open requests. After a failed write only the answers are sent.
    let mut out = Outbox::new();
    machine.handle(clock.now(), NodeInput::Stop, &mut out);
    if machine.is_finishing() {
        // Discard a notification of an earlier turn.
        let _ = tokio::time::timeout(Duration::ZERO, inner.stop.transferred()).await;
    }
    for effect in out.drain() {
        if reason.is_none() || matches!(effect, Effect::Reply { .. }) {
            let _ = performer.perform(clock.now(), effect);
        }
    }
    if reason.is_none() {
        // Run on for a while, so that the leave message spreads by gossip even if a datagram is
        // lost, and a new leader with all entries takes over.
        let transfer_max = machine.transfer_patience();
        let leaving = async {
            let left = tokio::time::timeout(LEAVE_SPREAD_MAX, inner.stop.left());
            let transferred = tokio::time::timeout(transfer_max, inner.stop.transferred());
            let _ = tokio::join!(left, transferred);
        };
        let ended = drive(
            &mut machine,
            &clock,
            &mut inputs,
            &mut performer,
            inner.published.pulse(),
            leaving,
        )
        .await;
        reason = ended.err();
    }
    let reason = reason.unwrap_or(StopReason::Asked);
    // From now on another node may lead.
    inner.published.clear_leader();
    let Performer { storage, known_peers, mark, disk_lease, .. } = performer;
    // Close the inputs first. Otherwise a request that arrived after the last turn would wait
    // forever for an answer, and the storage thread for room in the queue.
    drop(inputs);
    inner.calls.end();
    // Close the transport before the disk, which may take long: otherwise peers would take a new
    // process with this node id for a duplicate. If that process may run already, because the disk
    // was taken over, send nothing more.
    let is_replaced = disk_lease.is_some() && reason != StopReason::Asked;
    inner
        .network
        .transport()
        .close(if is_replaced { Duration::ZERO } else { Transport::CLOSE_MAX })
        .await;
    #[cfg(feature = "multi-master")]
    if let Some(data) = &inner.merged {
        data.merged().clone().stop().await;
    }
    if let Some((known_peers, writer)) = known_peers {
        // The task writes the last state and ends.
        drop(known_peers);
        let _ = writer.await;
    }
    // Joining the thread blocks on the disk, so do it outside of the runtime's threads.
    let stop = move || {
        if let (Some(journal), Some(mark)) = (storage.stop(), mark) {
            mark.end(&journal);
        }
    };
    let _ = blocking(stop).await;
    // The last writes may have failed.
    stopped_on_drop.0.end(match (reason, failure.try_recv()) {
        (StopReason::Asked, Ok(why @ (StopReason::Storage(_) | StopReason::DiskFull))) => why,
        (reason, _) => reason,
    });
}

/// How long a stopping node waits for its gossip to spread; shorter than the timeout after which it
/// could be elected again.
const LEAVE_SPREAD_MAX: Duration = Duration::from_millis(100);
