//! Advice about the certificates of all nodes that expire soon.

use std::time::Duration;

use quorate_core::NodeId;
use quorate_machine::NodeStatus;

pub(crate) const CLUSTER_CERTIFICATE: &str = "cluster.tls_cert";

/// Advice about a certificate that expires soon.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Renewal {
    pub(crate) node: NodeId,
    pub(crate) option: &'static str,
    pub(crate) text: String,
    /// The certificate is already invalid.
    pub(crate) has_expired: bool,
}

/// The certificates of all known nodes that need a renewal: each node publishes its own as tags.
pub(crate) fn renewals(status: &NodeStatus, now: Duration) -> Vec<Renewal> {
    let mut renewals = Vec::new();
    for (id, peer) in &*status.neighbours {
        for (option, effect) in [
            (CLUSTER_CERTIFICATE, "it cannot open new connections to other nodes"),
            ("api.tls_cert", "clients refuse to connect to its API"),
        ] {
            let until = peer.tags.extra.get(option).and_then(|seconds| seconds.parse().ok());
            let Some(until) = until.map(Duration::from_secs) else { continue };
            let left = until.saturating_sub(now);
            let has_expired = left.is_zero();
            let text = if has_expired {
                let ago = rough(now.saturating_sub(until));
                format!("the certificate of {id} expired {ago} ago, so {effect}")
            } else {
                format!("the certificate of {id} expires in {}", rough(left))
            };
            let text = format!("{text}: renew the file of its option {option}, without a restart");
            renewals.push(Renewal { node: id.clone(), option, text, has_expired });
        }
    }
    renewals
}

/// A time in its largest unit.
fn rough(time: Duration) -> String {
    let seconds = time.as_secs();
    let units = [("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1)];
    let fits = units.iter().find(|(_, length)| seconds >= *length);
    let (unit, count) = fits.map_or(("second", 0), |(unit, length)| (*unit, seconds / length));
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_told_in_its_largest_unit() {
        let told = [0, 1, 59, 60, 7_199, 7_200, 86_400, 1_300_000];
        let told = told.map(|seconds| rough(Duration::from_secs(seconds)));
        let expected = [
            "0 seconds",
            "1 second",
            "59 seconds",
            "1 minute",
            "1 hour",
            "2 hours",
            "1 day",
            "15 days",
        ];
        assert_eq!(told, expected);
    }
}
