//! [`Fitness`]: whether a node should be the primary, from its reports and its critical health checks.

/// The worst result among a node's critical checks.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CriticalChecks {
    /// All are healthy.
    Pass,
    /// The node may replace a failed primary, but doesn't take the role back from a working one.
    Degraded,
    /// The node doesn't become primary.
    Fail,
}

/// Returns the current results, without blocking.
pub(super) type ReadChecks = Box<dyn Fn() -> CriticalChecks + Send>;

/// The checks are read before each step of the agent, because a copy could miss one that was just added.
pub(super) struct Fitness {
    /// The program's report.
    pub(super) is_reported_healthy: bool,
    /// The report of the quorate node around the agent, if there is one.
    pub(super) is_node_healthy: bool,
    read_checks: ReadChecks,
    /// What the agent was last told.
    is_healthy: bool,
}

impl Fitness {
    pub(super) const fn new(read_checks: ReadChecks) -> Self {
        Self { is_reported_healthy: true, is_node_healthy: true, read_checks, is_healthy: true }
    }

    pub(super) fn checks(&self) -> CriticalChecks {
        (self.read_checks)()
    }

    /// Returns the node's health if it has changed. Adding a check doesn't take the role from a primary.
    pub(super) fn change(&mut self, checks: CriticalChecks, is_primary: bool) -> Option<bool> {
        let is_healthy = self.is_reported_healthy
            && self.is_node_healthy
            && (is_primary || checks != CriticalChecks::Fail);
        (std::mem::replace(&mut self.is_healthy, is_healthy) != is_healthy).then_some(is_healthy)
    }
}
