//! The handle to running checks.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use tokio::sync::watch;

use super::Check;
use super::driver::{self, Driver};
use crate::monitor::Input;
use crate::overall::{ComponentHealth, Overall};
use crate::probe::Probe;
use crate::status::HealthStatus;

/// Running health checks. Clones share the same checks, which stop with the last clone.
#[derive(Clone)]
pub struct Health {
    driver: Arc<Driver>,
    nodes: Arc<dyn Fn() -> BTreeMap<String, ComponentHealth> + Send + Sync>,
    /// Answers [`Probe::Ready`] in place of the components alone.
    readiness: Option<Arc<dyn Fn() -> (bool, String) + Send + Sync>>,
    defaults: Arc<dyn Fn(Check) -> Check + Send + Sync>,
}

impl fmt::Debug for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Health").field(&self.overall()).finish()
    }
}

impl Health {
    /// Starts without checks.
    ///
    /// # Panics
    ///
    /// Panics if called outside a tokio runtime with timers and I/O.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with_nodes(BTreeMap::new)
    }

    /// Starts without checks, and shows the other nodes of a cluster among the components.
    ///
    /// `nodes` is called for each query. Create its results with [`ComponentHealth::of_node`]. If
    /// a check has the name of a node, the check is shown.
    ///
    /// # Panics
    ///
    /// Panics if called outside a tokio runtime with timers and I/O.
    #[must_use]
    pub fn start_with_nodes(
        nodes: impl Fn() -> BTreeMap<String, ComponentHealth> + Send + Sync + 'static,
    ) -> Self {
        Self {
            driver: driver::start(),
            nodes: Arc::new(nodes),
            readiness: None,
            defaults: Arc::new(|check| check),
        }
    }

    /// Lets `readiness` answer [`Probe::Ready`], with its reason as text: for a service that needs more than
    /// its components. `readiness` itself can ask [`Probe::answer`] about [`checked`](Self::checked).
    #[must_use]
    pub fn with_readiness(
        mut self,
        readiness: impl Fn() -> (bool, String) + Send + Sync + 'static,
    ) -> Self {
        self.readiness = Some(Arc::new(readiness));
        self
    }

    /// Starts a check. It replaces the check of the same name, together with its results.
    pub fn add(&self, check: Check) {
        self.driver.add((self.defaults)(check));
    }

    /// Stops a check and forgets its component.
    pub fn remove(&self, component: &str) {
        self.driver.remove(component.into());
    }

    /// Runs all critical checks again, and waits for their [results](ComponentHealth::latest). This is cancel safe.
    pub async fn recheck(&self) {
        self.driver.recheck().await;
    }

    /// Starts or stops the checks that are [`primary_only`](Check::primary_only). A node with failover does this itself.
    pub fn set_primary(&self, is_primary: bool) {
        self.driver.set_primary(is_primary);
    }

    /// Whether a critical component that is [`primary_only`](Check::primary_only) is unhealthy.
    #[must_use]
    pub fn is_primary_unhealthy(&self) -> bool {
        self.driver.read(|monitor| monitor.has_primary_component(HealthStatus::Unhealthy))
    }

    /// Suspends or allows recoveries. One that has begun continues. A node with failover sets this itself, so use
    /// `Failover::pause_with_recoveries` there.
    pub fn set_recoveries_paused(&self, are_paused: bool) {
        self.driver.apply(Input::PauseRecoveries(are_paused));
    }

    /// The status of the service and of its components.
    #[must_use]
    pub fn overall(&self) -> Overall {
        Overall::of(&self.components())
    }

    /// The answer for an orchestrator or a load balancer, and its reason as text.
    #[must_use]
    pub fn answer(&self, probe: Probe) -> (bool, String) {
        match &self.readiness {
            Some(readiness) if probe == Probe::Ready => readiness(),
            _ => probe.answer(&self.checked()),
        }
    }

    /// One component; `None` if there is none of this name.
    #[must_use]
    pub fn component(&self, name: &str) -> Option<ComponentHealth> {
        self.driver.read(|monitor| monitor.component(name)).or_else(|| (self.nodes)().remove(name))
    }

    /// All components by name, with the other nodes of the cluster.
    #[must_use]
    pub fn components(&self) -> BTreeMap<String, ComponentHealth> {
        let mut components = (self.nodes)();
        components.extend(self.checked());
        components
    }

    /// The components that this process checks, by name.
    #[must_use]
    pub fn checked(&self) -> BTreeMap<String, ComponentHealth> {
        self.driver.read(|monitor| monitor.components())
    }

    /// Notifies when the status of a [checked](Self::checked) component changes, or when a check is
    /// added or removed.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.driver.changes()
    }
}

/// Whether a critical check is [`primary_only`](Check::primary_only), even if it doesn't run now.
#[must_use]
pub fn has_primary_checks(health: &Health) -> bool {
    health.driver.has_primary_checks()
}

/// Whether a running check of that kind has no status yet.
#[must_use]
pub fn is_primary_unknown(health: &Health) -> bool {
    health.driver.read(|monitor| monitor.has_primary_component(HealthStatus::Unknown))
}

/// Runs the checks of that kind, even if this node no longer acts as primary. Returns whether one of them passes, which
/// shows that the program still runs.
pub async fn passes_primary_check(health: &Health) -> bool {
    health.driver.passes_primary_check().await
}

/// Lets a node apply its configuration to each check that is added.
#[must_use]
pub fn with_defaults(
    mut health: Health,
    defaults: impl Fn(Check) -> Check + Send + Sync + 'static,
) -> Health {
    health.defaults = Arc::new(defaults);
    health
}
