//! Nodes that replicate the log, but report by gossip that the cluster can't rely on them.

use std::time::Duration;

use quorate_core::MemberKind;
use quorate_machine::NodeStatus;
use quorate_machine::internal::{APPLY_BEHIND, APPLY_STUCK, left_to_copy};
use quorate_membership::Tags;

use super::warning_tags::{BAD_TLS, CLUSTER, DATA_DIR, HANGS, STOPPING};

/// Whether the node with `tags` must not count for the quorum when another one stops. `date` is the time since 1970.
pub(super) fn is_impaired(tags: &Tags, date: Duration) -> bool {
    let tag = |name: &str| tags.extra.get(name).map(String::as_str);
    let expiry = tag("cluster.tls_cert").and_then(|seconds| seconds.parse().ok());
    // Such a node keeps its connections, but may get none to a node that has restarted.
    let has_bad_certificate =
        tag(BAD_TLS) == Some(CLUSTER) || expiry.is_some_and(|at| Duration::from_secs(at) <= date);
    has_bad_certificate
        || tag(STOPPING).is_some()
        || tag(APPLY_BEHIND) == Some(APPLY_STUCK)
        || tag(DATA_DIR) == Some(HANGS)
        || left_to_copy(tags).is_some_and(|writes| writes > 0)
}

/// The title and the next step for each running member that can't reload its certificates or lacks multi-master data.
pub(super) fn impairments(status: &NodeStatus) -> Vec<(String, String)> {
    let mut problems = Vec::new();
    for (id, peer) in status.neighbours.iter().filter(|(_, peer)| peer.state.is_live()) {
        let Some(kind) = status.configuration.kind(id) else { continue };
        if let Some(section) = peer.tags.extra.get(BAD_TLS) {
            let step = format!(
                "Correct the files of the options `{section}.tls_*` on {id} before you restart any node. Its log \
                 says what is wrong with them."
            );
            problems.push((format!("{id} cannot use its certificate files"), step));
        }
        // The voters of a new cluster are empty too, but have nothing to copy.
        if left_to_copy(&peer.tags).is_some_and(|writes| writes > 0 || kind == MemberKind::Learner)
        {
            let step = format!(
                "Keep the other data nodes running, with the same `replication.mode`, until {id} has copied their \
                 multi-master data."
            );
            problems.push((format!("{id} lacks multi-master data"), step));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use quorate_machine::internal::COPYING;

    use super::super::warning_tags::FULL;
    use super::*;

    #[test]
    fn a_mere_warning_is_no_impairment() {
        for (name, impairment, warning) in [
            (APPLY_BEHIND, APPLY_STUCK, "slow"),
            (DATA_DIR, HANGS, FULL),
            (BAD_TLS, CLUSTER, "api"),
            ("cluster.tls_cert", "99", "101"),
            (COPYING, "400", "0"),
        ] {
            for (value, expected) in [(impairment, true), (warning, false)] {
                let mut tags = Tags::default();
                tags.extra.insert(name.to_owned(), value.to_owned());
                assert_eq!(
                    is_impaired(&tags, Duration::from_secs(100)),
                    expected,
                    "{name}={value}"
                );
            }
        }
    }
}
