//! Histograms of how long syncs and requests take. The node counts them itself, because it also runs without this API.

use std::fmt;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use quorate::Node;
use quorate::internal::{DurationHistogram, request_durations, sync_durations};

pub(super) fn register(node: &Node, registry: &mut Registry) {
    registry.register(
        "quorate_disk_sync_duration_seconds",
        "time to write and sync a batch of the log",
        Syncs(sync_durations(node)),
    );
    registry.register(
        "quorate_request_duration_seconds",
        "time of operations on the shared state by kind, without reads that are answered at once",
        Requests(request_durations(node)),
    );
}

#[derive(Debug)]
struct Syncs(DurationHistogram);

impl EncodeMetric for Syncs {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        encode(&self.0, encoder)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

#[derive(Debug)]
struct Requests([(&'static str, DurationHistogram); 2]);

impl EncodeMetric for Requests {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for (kind, histogram) in &self.0 {
            encode(histogram, encoder.encode_family(&[("kind", *kind)])?)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

fn encode(histogram: &DurationHistogram, mut encoder: MetricEncoder<'_>) -> fmt::Result {
    // The encoder writes `f64::MAX` as `+Inf`.
    let buckets: Vec<(f64, u64)> = histogram
        .buckets()
        .map(|(bound, count)| (bound.map_or(f64::MAX, |bound| bound.as_secs_f64()), count))
        .collect();
    let count = buckets.iter().map(|(_, count)| count).sum();
    encoder.encode_histogram::<NoLabelSet>(histogram.sum().as_secs_f64(), count, &buckets, None)
}
