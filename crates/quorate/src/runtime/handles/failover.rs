//! Failover over the shared state of a node.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use quorate_failover::{FailoverOptions, FailoverRole, HANDOVER};

use super::node::Node;
use crate::runtime::inner::Inner;
use crate::runtime::link::{Local, State};
use crate::{ConfigError, NodeEvent};

/// Failover: one of the nodes is the primary. `docs/guides/failover.md` has examples.
pub type Failover = quorate_failover::Failover<State>;

impl<S> Node<S> {
    /// Failover. Without `failover.enabled` each of its calls fails.
    #[must_use]
    pub fn failover(&self) -> Failover {
        self.failover.clone()
    }
}

/// Starts failover on this node, if it is enabled.
pub(crate) async fn start(inner: &Arc<Inner>) -> Result<Failover, ConfigError> {
    let config = &inner.config;
    if !config.failover.enabled {
        return Ok(Failover::off("failover is off: set failover.enabled"));
    }
    // A witness has no data for a program.
    let role = if config.cluster.witness { FailoverRole::Standby } else { config.failover.role };
    let (priority, policy) = (config.election.priority, config.failover_policy());
    let lease = policy.lease();
    let options = FailoverOptions { role, priority, policy, group: config.failover.group.clone() };
    let state = Local::state(inner);
    let failover =
        Failover::start(state, inner.me.clone(), options).map_err(ConfigError::Failover)?;
    // A new node must catch up before it can become primary.
    failover.set_healthy(false).await;
    tokio::spawn(report_health(inner.clone(), failover.clone(), lease));
    tokio::spawn(report_moves(inner.clone(), failover.clone(), lease));
    Ok(failover)
}

/// Reports whether this node has caught up and is healthy, until the node stops.
///
/// A node becomes unhealthy if it has lacked committed entries for a whole lease.
async fn report_health(inner: Arc<Inner>, failover: Failover, lease: Duration) {
    let mut is_healthy = false;
    loop {
        let has_data = inner.published.lags_for(BootClock.now()) < lease;
        let is_well = has_data && !inner.health.is_unhealthy();
        if is_healthy != is_well {
            is_healthy = !is_healthy;
            failover.set_healthy(is_healthy).await;
        }
        tokio::select! {
            biased;
            _ = inner.stop.ended().wait() => return,
            () = tokio::time::sleep(lease / CHECKS) => {}
        }
    }
}

/// Publishes each change of the primary as an event, until the node stops.
async fn report_moves(inner: Arc<Inner>, failover: Failover, lease: Duration) {
    let mut known = None;
    while let Ok(mut status) = failover.last_status().await {
        if let Some(last) = status.changes.pop()
            && known.replace(last.epoch) != Some(last.epoch)
        {
            tracing::info!(primary = %last.to, reason = last.reason, "the primary has changed");
            let (from, to, reason) = (last.from, last.to, last.reason);
            inner.published.tell(NodeEvent::PrimaryChanged { from, to, reason });
        }
        tokio::select! {
            biased;
            _ = inner.stop.ended().wait() => return,
            () = tokio::time::sleep(lease / 4) => {}
        }
    }
}

/// How often the node is checked within one lease.
const CHECKS: u32 = 32;

/// Gives up the role of the primary. Its program finishes first.
pub(crate) async fn give_up(node: &Node) {
    let Node { inner, failover, .. } = node;
    if !inner.config.failover.enabled {
        return;
    }
    // A program that does not stop must not keep the node from stopping.
    let lease = inner.config.failover_policy().lease();
    if tokio::time::timeout(HANDOVER + lease, failover.stop()).await.is_err() {
        tracing::error!("the primary's task has not stopped; the node is shutting down without it");
    }
}
