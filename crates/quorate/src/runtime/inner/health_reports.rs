//! Merges the two sources of a node's health: the program's reports and the health checks.

use parking_lot::Mutex;
use quorate_core::FencingToken;
use quorate_machine::NodeInput;
use quorate_membership::HealthDigest;

use super::calls::Calls;

/// The last status from each source.
#[derive(Debug, Default)]
pub(crate) struct HealthReports {
    pub(crate) program: HealthDigest,
    pub(crate) checks: HealthDigest,
}

/// The health of this node.
#[derive(Default)]
pub(crate) struct NodeHealth {
    reports: Mutex<HealthReports>,
    /// The last epoch in which `failover.command` failed.
    program_failed_in: Mutex<FencingToken>,
    /// The health checks, once there are some.
    #[cfg(feature = "health")]
    checks: std::sync::OnceLock<quorate_health::Health>,
}

impl NodeHealth {
    /// Updates one source, and publishes the worse of the two.
    pub(crate) async fn publish(&self, calls: &Calls, update: impl FnOnce(&mut HealthReports)) {
        // An error means that the node has stopped.
        let Ok(slot) = calls.inputs().reserve().await else { return };
        // Sending under the mutex keeps concurrent updates in order.
        let mut reports = self.reports.lock();
        update(&mut reports);
        slot.send(NodeInput::Health(reports.worse()).into());
    }

    /// Whether all critical checks pass, and the program does not report itself as unhealthy.
    pub(crate) fn is_ready(&self) -> bool {
        #[cfg(feature = "health")]
        if let Some(checks) = self.checks.get()
            && !quorate_health::Probe::Ready.answer(&checks.checked()).0
        {
            return false;
        }
        !self.is_reported_unhealthy()
    }

    /// The names of the checks that aren't healthy.
    #[cfg_attr(not(feature = "health"), expect(clippy::unused_self, clippy::missing_const_for_fn))]
    pub(crate) fn failing_checks(&self) -> Vec<String> {
        #[cfg(feature = "health")]
        if let Some(checks) = self.checks.get() {
            let mut checks = checks.checked();
            checks.retain(|_, it| it.status != quorate_health::HealthStatus::Healthy);
            return checks.into_keys().collect();
        }
        Vec::new()
    }

    #[cfg_attr(not(feature = "health"), expect(clippy::unused_self, clippy::missing_const_for_fn))]
    pub(crate) fn has_critical_checks(&self) -> bool {
        #[cfg(feature = "health")]
        if let Some(checks) = self.checks.get() {
            return checks.checked().values().any(|it| it.critical);
        }
        false
    }

    pub(crate) fn program_failed_in(&self) -> FencingToken {
        *self.program_failed_in.lock()
    }

    pub(crate) fn set_program_failed(&self, epoch: FencingToken) {
        *self.program_failed_in.lock() = epoch;
    }

    pub(crate) fn is_reported_unhealthy(&self) -> bool {
        self.reports.lock().program == HealthDigest::Unhealthy
    }

    #[cfg(feature = "health")]
    pub(crate) const fn checks(&self) -> &std::sync::OnceLock<quorate_health::Health> {
        &self.checks
    }
}

impl HealthReports {
    fn worse(&self) -> HealthDigest {
        self.program.max(self.checks)
    }
}
