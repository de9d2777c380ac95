//! How an ephemeral node leaves its cluster when it stops.

use std::time::Duration;

use quorate_core::internal::limit;
use quorate_core::{BootClock, Clock as _, Instant, mutant};
use quorate_machine::LeavePhase;
use quorate_machine::NodeInput;
use tokio::time::{sleep, timeout};

use crate::runtime::inner::Inner;

/// Waits until the node begins to stop, and gives up its vote. Returns the time by which it must have left.
pub(crate) async fn begin_leaving(inner: &Inner) -> Option<Instant> {
    inner.stop.steps().stopping().await;
    if !inner.config.cluster.ephemeral || inner.stop.is_recovering() {
        return None;
    }
    if mutant!("ephemeral-node-just-exits")
        || (mutant!("pause-loses-cluster") && limit("after-a-pause", false, true))
    {
        return None;
    }
    let end = BootClock.now() + inner.config.cluster.leave_timeout;
    inner.send(NodeInput::Leaving(LeavePhase::Draining)).await;
    Some(end)
}

/// Asks for the removal of this node, and waits for it until `end`.
pub(crate) async fn leave(inner: &Inner, end: Instant) {
    inner.send(NodeInput::Leaving(LeavePhase::Drained)).await;
    let progress = async {
        sleep(Duration::from_secs(2)).await;
        tracing::info!("waiting up to `cluster.leave_timeout` for another node to take over");
        std::future::pending::<()>().await;
    };
    // Even after a long drain, the request gets a moment.
    let removed =
        timeout(end.since(BootClock.now()).max(Duration::from_secs(1)), inner.stop.removed());
    let is_removed = tokio::select! {
        biased;
        removed = removed => removed.is_ok(),
        () = progress => false,
    };
    let status = inner.published.status();
    if is_removed {
        tracing::info!("this node has left the cluster");
    } else if status.leader.is_some() && status.configuration.votes(&inner.me) {
        tracing::error!(
            "no other node took over this node's vote within `cluster.leave_timeout`. If none stays, the last copy of the data is stopping"
        );
    } else {
        tracing::warn!(
            "no leader removed this node within `cluster.leave_timeout`, so the cluster treats its stop as a crash"
        );
    }
}
