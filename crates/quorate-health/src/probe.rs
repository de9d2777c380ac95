//! Readiness and liveness probes.

use std::collections::BTreeMap;

use crate::overall::ComponentHealth;
use crate::status::HealthStatus;

/// A probe from an orchestrator or a load balancer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// Should the process receive traffic? Not while a critical component is unhealthy or unknown.
    ///
    /// A component that is not critical never stops the traffic. Otherwise a failed cache, which
    /// all processes share, would take all of them out of service at once.
    Ready,
    /// Should the process keep running? Not while a component with
    /// [`Settings::alive`](crate::Settings::alive) is unhealthy. Other components never restart the
    /// process, because a restart does not repair a database.
    Alive,
}

impl Probe {
    /// Returns whether a service with these components passes the probe, and the reason as text.
    #[must_use]
    pub fn answer(self, components: &BTreeMap<String, ComponentHealth>) -> (bool, String) {
        let fails = |component: &ComponentHealth| {
            let is_unhealthy = component.status == HealthStatus::Unhealthy;
            match self {
                Self::Ready => {
                    let is_unknown = component.status == HealthStatus::Unknown;
                    component.critical && (is_unhealthy || is_unknown)
                }
                Self::Alive => component.alive && is_unhealthy,
            }
        };
        match components.iter().find(|(_, component)| fails(component)) {
            Some((name, component)) if component.detail.is_empty() => {
                (false, format!("{name} is {}", component.status))
            }
            Some((name, component)) => {
                (false, format!("{name} is {}: {}", component.status, component.detail))
            }
            None => (true, if self == Self::Ready { "ready" } else { "alive" }.to_owned()),
        }
    }
}
