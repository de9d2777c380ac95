//! Metrics of multi-master data.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::gauge::Gauge;
use quorate::Node;

use super::metric_set::metric_set;

metric_set! {
    pub(super) struct MergedMetrics {
        /// multi-master writes that the slowest master lacks
        lag: Gauge = "quorate_merged_lag_writes",
        /// masters that this node cannot reach
        unreachable: Gauge = "quorate_merged_unreachable_masters",
        /// how far the latest multi-master write is ahead of this node's clock
        clock_ahead: Gauge<f64, AtomicU64> = "quorate_merged_clock_ahead_seconds",
    }
}

impl MergedMetrics {
    /// Updates the gauges.
    pub(super) fn observe(&self, node: &Node) {
        let Some(data) = node.merged() else { return };
        let status = node.status();
        let mut masters = data.status();
        masters.retain(|it| status.configuration.member(&it.master).is_some());
        // A master that hasn't reported since this node started may lack everything.
        let lags = masters.iter().map(|master| master.lag.unwrap_or_else(|| data.writes()));
        let lag = lags.max().unwrap_or(0);
        self.lag.set(lag.try_into().unwrap_or(i64::MAX));
        let unreachable = masters.iter().filter(|master| !master.reachable).count();
        self.unreachable.set(unreachable as i64);
        self.clock_ahead.set(data.clock_ahead().as_secs_f64());
    }
}
