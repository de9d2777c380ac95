//! Summarises the statuses of all components, for operators.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::status::{ComponentType, HealthStatus};
use crate::status_transitions::Component;

/// The health of one component.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ComponentHealth {
    /// The kind of the component.
    #[serde(rename = "type")]
    pub kind: ComponentType,
    /// The status.
    pub status: HealthStatus,
    /// The reason for the status, or the error of the last run, and why the last recovery failed. Empty if there
    /// is nothing to say.
    pub detail: String,
    /// The service cannot work without the component.
    pub critical: bool,
    /// The process must be restarted while the component is unhealthy.
    pub alive: bool,
    /// The number of failed checks since the component was added.
    pub failures: u64,
    /// The result of the latest run. It takes several equal ones to change the status.
    #[serde(skip)]
    pub latest: HealthStatus,
    /// The status is unknown only because the component is new.
    #[serde(skip)]
    pub is_pending: bool,
}

impl ComponentHealth {
    pub(crate) fn of(component: &Component) -> Self {
        let mut detail = component.detail.clone();
        if !component.recovery_error.is_empty() {
            detail = format!("{detail}; its recovery failed: {}", component.recovery_error);
        }
        Self {
            kind: component.settings.kind,
            status: component.status,
            detail,
            critical: component.settings.critical,
            alive: component.settings.alive,
            failures: component.failed_runs,
            latest: component.latest,
            is_pending: component.is_pending(),
        }
    }

    /// The health of another node of a cluster, which is neither critical nor checked here.
    #[must_use]
    pub const fn of_node(status: HealthStatus, detail: String) -> Self {
        let kind = ComponentType::Node;
        Self {
            kind,
            status,
            detail,
            critical: false,
            alive: false,
            failures: 0,
            latest: status,
            is_pending: false,
        }
    }
}

/// The health of a service with all its components.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Overall {
    /// The status of the service.
    pub status: HealthStatus,
    /// Whether the status is [`HealthStatus::Healthy`].
    pub healthy: bool,
    /// The number of components.
    pub total_components: usize,
    /// The status of each component.
    pub components: BTreeMap<String, HealthStatus>,
}

impl Overall {
    /// Summarises components.
    #[must_use]
    pub fn of(components: &BTreeMap<String, ComponentHealth>) -> Self {
        let status = overall_status(components.values());
        Self {
            status,
            healthy: status == HealthStatus::Healthy,
            total_components: components.len(),
            components: components
                .iter()
                .map(|(name, health)| (name.clone(), health.status))
                .collect(),
        }
    }
}

/// The status of a service with these components.
///
/// An unhealthy critical component makes it unhealthy, and an unknown critical component unknown.
/// Any other problem makes it degraded. Without components it is unknown.
pub fn overall_status<'a>(
    components: impl IntoIterator<Item = &'a ComponentHealth>,
) -> HealthStatus {
    let mut is_empty = true;
    let mut overall = HealthStatus::Healthy;
    for component in components {
        is_empty = false;
        let status = match component.status {
            HealthStatus::Unhealthy | HealthStatus::Unknown if !component.critical => {
                HealthStatus::Degraded
            }
            status => status,
        };
        if severity(status) > severity(overall) {
            overall = status;
        }
    }
    if is_empty { HealthStatus::Unknown } else { overall }
}

const fn severity(status: HealthStatus) -> u8 {
    match status {
        HealthStatus::Healthy => 0,
        HealthStatus::Degraded => 1,
        HealthStatus::Unknown => 2,
        HealthStatus::Unhealthy => 3,
    }
}
