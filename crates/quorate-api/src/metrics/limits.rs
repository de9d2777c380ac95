//! Metrics of the limits at which the state refuses writes.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use quorate::status::LimitUsage;

use super::metric_set::metric_set;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Limit {
    limit: &'static str,
}

metric_set! {
    pub(super) struct LimitMetrics {
        /// how much of a limit of the state is in use
        used: Family<Limit, Gauge> = "quorate_limit_used",
        /// the amount at which the state refuses writes
        max: Family<Limit, Gauge> = "quorate_limit_max",
    }
}

impl LimitMetrics {
    /// Updates the gauges.
    pub(super) fn observe(&self, limits: &[LimitUsage]) {
        for usage in limits {
            for (family, value) in [(&self.used, usage.used), (&self.max, usage.max)] {
                family
                    .get_or_create(&Limit { limit: usage.name })
                    .set(value.try_into().unwrap_or(i64::MAX));
            }
        }
    }
}
