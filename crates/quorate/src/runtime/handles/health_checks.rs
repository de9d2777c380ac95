//! The health of a node: its checks, and the status that the other nodes see.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use quorate_config::internal::{configured_checks, remove_secrets, with_check_defaults};
use quorate_health::internal::{filter_environment, with_defaults};
use quorate_health::{ComponentHealth, Health, HealthStatus, overall_status};
use quorate_machine::{NodeEvent, NodeState};
use quorate_membership::HealthDigest;
use quorate_status::NotReady;
use tokio::sync::watch;

use super::node::Node;
use crate::runtime::handles::node::current_config;
use crate::runtime::inner::Inner;

impl<S> Node<S> {
    /// The health checks of this node, which begin with those of the option `health.checks`.
    ///
    /// Their overall status is published to the other nodes, unless
    /// [`report_health`](super::Cluster::report_health) has reported a worse one: a degraded leader transfers its leadership to a healthier node.
    /// The other nodes appear as components of the type `Node`. They do not count in the published
    /// status, so that the failure of one node does not degrade all others.
    ///
    /// Checks and their recoveries continue after a shutdown for as long as any handle of the node exists, so
    /// [`remove`](Health::remove) a check before you stop its service.
    #[must_use]
    pub fn health(&self) -> Health {
        self.inner.health.checks().get_or_init(|| start(&self.inner)).clone()
    }
}

/// Starts the checks of the configuration, if there are any. Every node calls this when it starts.
pub(crate) fn start_configured(node: &Node) {
    filter_environment(remove_secrets);
    let config = current_config(node);
    // The configuration was valid when it was built.
    let checks = configured_checks(&config).unwrap_or_default();
    if checks.is_empty() || config.health.enabled == Some(false) {
        return;
    }
    let health = node.health();
    for check in checks {
        health.add(check);
    }
}

fn start(inner: &Arc<Inner>) -> Health {
    let _inside = inner.calls.runtime().enter();
    let node = Arc::downgrade(inner);
    let health =
        Health::start_with_nodes(move || node.upgrade().map_or_else(BTreeMap::new, others));
    let node = Arc::downgrade(inner);
    // The cluster counts, too: a node without a leader serves no caller.
    let health =
        health.with_readiness(move || match node.upgrade().map(|inner| inner.readiness()) {
            Some(Ok(())) => (true, "ready".to_owned()),
            Some(Err(why)) => (false, why.to_string()),
            None => (false, NotReady::Stopping.to_string()),
        });
    let node = Arc::downgrade(inner);
    let health = with_defaults(health, move |check| match node.upgrade() {
        Some(inner) => with_check_defaults(&inner.current_config.get(), check),
        None => check,
    });
    inner
        .tasks
        .spawn("publishing its health checks", publish(Arc::downgrade(inner), health.changes()));
    health
}

/// The other nodes as components.
fn others(inner: Arc<Inner>) -> BTreeMap<String, ComponentHealth> {
    let nodes = inner.published.status().nodes().into_iter().filter(|(id, _)| *id != inner.me);
    let component = |state: NodeState| {
        let status = match state {
            NodeState::Active | NodeState::Leader => HealthStatus::Healthy,
            NodeState::Degraded | NodeState::Joining | NodeState::Leaving => HealthStatus::Degraded,
            NodeState::Unreachable => HealthStatus::Unhealthy,
        };
        ComponentHealth::of_node(status, state.to_string())
    };
    nodes.map(|(id, state)| (id.to_string(), component(state))).collect()
}

/// Publishes the status of the checks whenever it changes, until the node is dropped.
async fn publish(node: Weak<Inner>, mut changes: watch::Receiver<()>) {
    let mut published = HealthDigest::Unknown;
    let mut before = BTreeMap::new();
    while changes.changed().await.is_ok() {
        let Some(inner) = node.upgrade() else { return };
        let Some(health) = inner.health.checks().get() else { return };
        let mut settled = health.checked();
        // A new check doesn't count until it has had time for a status. Otherwise adding one would move the leadership.
        settled.retain(|_, component| !component.is_pending);
        tell_changes(&inner, &before, &settled);
        let digest = digest(&settled);
        before = settled;
        if digest != published {
            published = digest;
            inner.health.publish(&inner.calls, |reports| reports.checks = digest).await;
        }
    }
}

type Components = BTreeMap<String, ComponentHealth>;

fn tell_changes(inner: &Inner, before: &Components, now: &Components) {
    for (check, ComponentHealth { status, detail, .. }) in now {
        if *status != before.get(check).map_or(HealthStatus::Healthy, |it| it.status) {
            inner.published.tell(NodeEvent::CheckChanged {
                check: check.clone(),
                status: status.to_string(),
                detail: detail.clone(),
            });
        }
    }
}

/// The status for the other nodes.
fn digest(components: &Components) -> HealthDigest {
    if components.is_empty() {
        return HealthDigest::Unknown;
    }
    match overall_status(components.values()) {
        HealthStatus::Healthy => HealthDigest::Healthy,
        HealthStatus::Degraded => HealthDigest::Degraded,
        // In both cases, a critical component keeps the node from being ready.
        HealthStatus::Unknown | HealthStatus::Unhealthy => HealthDigest::Unhealthy,
    }
}
