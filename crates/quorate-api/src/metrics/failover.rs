//! Metrics of failover. Each node reports the changes that made it the primary, so that their sum over
//! all nodes counts each change once.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use quorate::NodeId;
use quorate::internal::is_primary_failing;
use quorate::status::{FailoverKind, FailoverStatus};

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Event {
    kind: &'static str,
    result: &'static str,
}

#[derive(Debug)]
pub(crate) struct FailoverMetrics {
    events: Family<Event, Counter>,
    automatic: Counter,
    without_primary: Gauge<f64, AtomicU64>,
    is_primary: Gauge,
    is_failing: Gauge,
    has_lost_primary: Gauge,
    /// The wall clock at the start. Earlier changes belong to an earlier run of this node.
    started_ms: u64,
    /// The newest counted epoch.
    counted: AtomicU64,
}

impl Default for FailoverMetrics {
    fn default() -> Self {
        #[expect(clippy::disallowed_methods, reason = "compared with the times of the history")]
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            events: Family::default(),
            automatic: Counter::default(),
            without_primary: Gauge::default(),
            is_primary: Gauge::default(),
            is_failing: Gauge::default(),
            has_lost_primary: Gauge::default(),
            started_ms: u64::try_from(now.as_millis()).unwrap_or(u64::MAX),
            counted: AtomicU64::new(0),
        }
    }
}

impl FailoverMetrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_failover_events",
            "moves of the primary's role",
            self.events.clone(),
        );
        registry.register(
            "quorate_failover_automatic",
            "failovers to this node that no operator ordered",
            self.automatic.clone(),
        );
        registry.register(
            "quorate_failover_without_primary_seconds",
            "time without a primary before this node took over",
            self.without_primary.clone(),
        );
        registry.register(
            "quorate_failover_is_primary",
            "1 if this node is the primary",
            self.is_primary.clone(),
        );
        registry.register(
            "quorate_failover_work_failing",
            "1 if the work of the primary keeps failing",
            self.is_failing.clone(),
        );
        registry.register(
            "quorate_failover_primary_lost",
            "1 if there has been a primary, and this node knows of none now",
            self.has_lost_primary.clone(),
        );
    }

    /// Counts the changes since the last call that made `me` the primary.
    pub(crate) fn observe(&self, me: &NodeId, status: &FailoverStatus) {
        self.is_primary.set(status.is_primary.into());
        self.is_failing.set(is_primary_failing(status).into());
        let has_lost_primary = status.primary_node.is_none() && !status.changes.is_empty();
        self.has_lost_primary.set(has_lost_primary.into());
        // The epoch of the status may be newer than the newest change, which is written after the lock.
        let newest = status.changes.last().map_or(0, |change| change.epoch.0);
        let counted = self.counted.fetch_max(newest, Ordering::Relaxed);
        let is_new = |epoch: u64, at_ms: u64| epoch > counted && at_ms >= self.started_ms;
        for change in &status.changes {
            if change.to == *me && is_new(change.epoch.0, change.at_ms) {
                self.count(change.kind, "ok");
                self.automatic
                    .inc_by((change.is_automatic && change.kind == FailoverKind::Failover).into());
                let millis = u32::try_from(change.without_primary_ms).unwrap_or(u32::MAX);
                self.without_primary.inc_by(f64::from(millis) / 1_000.0);
            }
        }
    }

    /// Notes that failover is off or has stopped, as it does while the node drains. The node isn't the primary then.
    pub(crate) fn not_running(&self) {
        self.is_primary.set(0);
        self.is_failing.set(0);
        self.has_lost_primary.set(0);
    }

    /// Counts a manual move of the role that did not succeed.
    pub(crate) fn not_moved(&self, kind: FailoverKind, is_unknown: bool) {
        self.count(kind, if is_unknown { "unknown" } else { "failed" });
    }

    fn count(&self, kind: FailoverKind, result: &'static str) {
        let kind = match kind {
            FailoverKind::Restart => "restart",
            FailoverKind::Failover => "failover",
            FailoverKind::Failback => "failback",
            FailoverKind::Switchover => "switchover",
            _ => "other",
        };
        self.events.get_or_create(&Event { kind, result }).inc();
    }
}
