//! Metrics of locks.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::gauge::Gauge;
use quorate::Node;

use super::metric_set::metric_set;

metric_set! {
    pub(super) struct LockMetrics {
        /// held locks
        held: Gauge = "quorate_locks_held",
        /// callers waiting for a lock
        waiters: Gauge = "quorate_lock_waiters",
        /// time that callers at this node have waited for locks
        waited: Gauge<f64, AtomicU64> = "quorate_lock_waited_seconds",
    }
}

impl LockMetrics {
    /// Updates the gauges.
    pub(super) fn observe(&self, node: &Node) {
        let locks = node.stats().locks;
        self.held.set(locks.held.try_into().unwrap_or(i64::MAX));
        self.waiters.set(locks.waiters.try_into().unwrap_or(i64::MAX));
        self.waited.set(locks.waited.as_secs_f64());
    }
}
