//! A metric of when the certificates of this node expire.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use quorate::Node;
use quorate::internal::certificates;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct File {
    option: &'static str,
}

#[derive(Debug, Default)]
pub(super) struct CertificateMetrics(Family<File, Gauge>);

impl CertificateMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_certificate_expiration_timestamp_seconds",
            "when the certificate of an option expires, in seconds since 1970",
            self.0.clone(),
        );
    }

    /// Updates the gauges.
    pub(super) fn observe(&self, node: &Node) {
        for (option, validity) in certificates(node) {
            let until = validity.until.as_secs().try_into().unwrap_or(i64::MAX);
            self.0.get_or_create(&File { option }).set(until);
        }
    }
}
