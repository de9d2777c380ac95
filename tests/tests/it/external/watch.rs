//! Checks of a running server.

use std::time::Duration;

use quorate_health::{Check, Health, HealthStatus};
use quorate_tests::{PATIENCE, Server, wait_until};
use tokio::runtime::Runtime;

/// Runs one check often.
pub(crate) struct Watch {
    health: Health,
    _runtime: Runtime,
}

impl Watch {
    pub(crate) fn new(check: Check) -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let _inside = runtime.enter();
        let health = Health::start();
        health.add(check.every(Duration::from_millis(50)).unhealthy_after(1));
        drop(_inside);
        Self { health, _runtime: runtime }
    }

    /// Waits until the component has this status. Returns the detail.
    pub(crate) fn until(&self, status: HealthStatus, server: &Server) -> String {
        self.until_told(status, "", server)
    }

    /// As [`until`](Self::until), with `text` in the detail.
    pub(crate) fn until_told(&self, status: HealthStatus, text: &str, server: &Server) -> String {
        let component = || self.health.components().pop_first().map(|(_, component)| component);
        // RabbitMQ can take more than a minute to start.
        let reached = wait_until(5 * PATIENCE, || {
            component().filter(|it| it.status == status && it.detail.contains(text))
        });
        let log = server.log();
        reached.unwrap_or_else(|| panic!("never {status}: {:?}\n{log}", component())).detail
    }

    /// Checks a running server that is stopped, continued, killed and started again.
    pub(crate) fn see_all_faults(&self, server: &mut Server, start: impl Fn(&mut Server)) {
        self.until(HealthStatus::Healthy, server);
        server.signal("STOP");
        self.until_told(HealthStatus::Unhealthy, "no response within 2s", server);
        server.signal("CONT");
        self.until(HealthStatus::Healthy, server);
        server.kill();
        self.until_told(HealthStatus::Unhealthy, "refused", server);
        start(server);
        self.until(HealthStatus::Healthy, server);
    }
}
