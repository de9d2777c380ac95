//! Merges the two sources of a node's health: the program's reports and the health checks.

use std::sync::atomic::Ordering;

use quorate_membership::HealthDigest;

use super::node::Inner;
use crate::NodeInput;

/// The last status from each source.
#[derive(Debug, Default)]
pub(super) struct HealthReports {
    pub(super) program: HealthDigest,
    pub(super) checks: HealthDigest,
}

impl Inner {
    /// Updates one source, and publishes the worse of the two.
    pub(super) async fn publish_health(&self, update: impl FnOnce(&mut HealthReports)) {
        // An error means that the node has stopped.
        let Ok(slot) = self.calls.inputs().reserve().await else { return };
        // Sending under the mutex keeps concurrent updates in order.
        let mut reports = self.health_reports.lock();
        update(&mut reports);
        let worse = reports.program.max(reports.checks);
        self.is_unhealthy.store(worse == HealthDigest::Unhealthy, Ordering::Relaxed);
        slot.send(NodeInput::Health(worse).into());
    }
}
