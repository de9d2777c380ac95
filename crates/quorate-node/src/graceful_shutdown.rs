//! Shuts the node down gracefully at a signal, and limits how long the process waits for it.

use std::pin::pin;
use std::time::Duration;

use quorate::Node;
use quorate::errors::StopReason;
use quorate::internal::{failover_stop_max, stop_now, stop_without_drain};
use quorate_tokio::StopSignals;

use crate::exit::{End, Exit, Failure};
use crate::platform::systemd;

/// Waits until the node stops by itself, or shuts it down at a signal.
pub(crate) async fn run_until_stopped(
    node: &Node,
    signals: &mut StopSignals,
    waits: ShutdownWaits,
) -> Result<End, Failure> {
    let stopped = tokio::select! {
        biased;
        reason = node.stopped() => Some(reason),
        () = signals.next() => None,
    };
    let is_requested = stopped.is_none();
    let reason = match stopped {
        Some(reason) => reason,
        None => shut_down(node, signals, waits).await?,
    };
    match reason {
        StopReason::Asked => {
            tracing::info!("drained");
            Ok(End::Requested)
        }
        // The node joins the cluster again at its next start.
        StopReason::RestoredFromOldCopy | StopReason::Diverged | StopReason::Recovered => {
            Ok(if is_requested { End::Requested } else { End::Rejoin })
        }
        reason => Err((Exit::of_stop(&reason), reason.to_string())),
    }
}

/// How long the process waits for a node that is shutting down.
#[derive(Clone, Copy)]
pub(crate) struct ShutdownWaits {
    /// After the first signal, when the node drains its clients, stops its program, and an ephemeral node leaves the cluster.
    graceful: Duration,
    /// After the last signal, when only the last writes to the disk remain.
    pub(crate) disk: Duration,
}

impl ShutdownWaits {
    pub(crate) fn new(node: &Node, drain: Duration) -> Self {
        let config = node.config();
        let disk = drain.max(DISK_WAIT);
        let clients = config.api.drain_grace.saturating_add(drain);
        let leave =
            if config.cluster.ephemeral { config.cluster.leave_timeout } else { Duration::ZERO };
        let program = if config.failover.command.is_some() {
            failover_stop_max(node)
        } else {
            Duration::ZERO
        };
        Self { graceful: clients.max(leave).max(program).saturating_add(disk), disk }
    }
}

/// Shuts the node down gracefully. A second signal stops it without waiting for clients. An ephemeral node hands over
/// its vote even then, because a supervisor may deliver one signal twice; a third signal ends that too.
async fn shut_down(
    node: &Node,
    signals: &mut StopSignals,
    waits: ShutdownWaits,
) -> Result<StopReason, Failure> {
    tracing::info!("draining");
    systemd::stopping();
    node.stop();
    let mut graceful = pin!(stopped_within(node, waits.graceful));
    tokio::select! {
        biased;
        reason = &mut graceful => return reason,
        () = signals.next() => tracing::info!("second signal: no longer waiting for clients"),
    }
    stop_without_drain(node);
    if node.config().cluster.ephemeral {
        tracing::info!("still leaving the cluster; a third signal stops this node at once");
        tokio::select! {
            biased;
            reason = graceful => return reason,
            () = signals.next() => stop_now(node),
        }
    }
    stopped_within(node, waits.disk).await
}

/// Waits up to `wait` for a stopping node to finish.
async fn stopped_within(node: &Node, wait: Duration) -> Result<StopReason, Failure> {
    let text = "the disk has not finished the last writes; acknowledged writes are stored";
    let ended = tokio::time::timeout(wait, node.stopped()).await;
    ended.map_err(|_| (Exit::Internal, text.to_owned()))
}

/// How long a stopping node waits for its disk, even with a shorter `--drain-seconds`.
const DISK_WAIT: Duration = Duration::from_secs(5);
