//! Nodes that replicate the log, but report by gossip that the cluster can't rely on them.

use std::time::Duration;

use quorate_core::{MemberKind, NodeId};
use quorate_machine::NodeStatus;
use quorate_machine::internal::{APPLY_BEHIND, APPLY_STUCK, left_to_copy};
use quorate_membership::Tags;

use super::warning_tags::{BAD_TLS, CLUSTER, DATA_DIR, ENTRIES, HANGS, LACKS, MERGED, STOPPING};

/// Whether the node with `tags` must not count for the quorum when another one stops. `date` is the time since 1970.
pub(super) fn is_impaired(tags: &Tags, date: Duration) -> bool {
    let tag = |name: &str| tags.extra.get(name).map(String::as_str);
    // Such a node keeps its connections, but may get none to a node that has restarted.
    let has_bad_certificate = tag(BAD_TLS) == Some(CLUSTER) || has_expired(tags, date);
    has_bad_certificate
        || tag(STOPPING).is_some()
        || tag(APPLY_BEHIND) == Some(APPLY_STUCK)
        || tag(DATA_DIR) == Some(HANGS)
        || left_to_copy(tags).is_some_and(|writes| writes > 0)
}

/// Whether the node with `tags` could not start or connect again with its current certificate files.
pub(super) fn cannot_return(tags: &Tags, date: Duration) -> bool {
    tags.extra.contains_key(BAD_TLS) || has_expired(tags, date)
}

fn has_expired(tags: &Tags, date: Duration) -> bool {
    let expiry = tags.extra.get("cluster.tls_cert").and_then(|seconds| seconds.parse().ok());
    expiry.is_some_and(|at| Duration::from_secs(at) <= date)
}

/// The title and the next step for each running member that can't reload its certificates or lacks data.
pub(super) fn impairments(status: &NodeStatus) -> Vec<(String, String)> {
    let mut problems = Vec::new();
    for (id, peer) in status.neighbours.iter().filter(|(_, peer)| peer.state.is_live()) {
        if let Some(kind) = status.configuration.kind(id) {
            problems.extend(of_member(id, kind, &peer.tags));
        }
    }
    problems
}

fn of_member(id: &NodeId, kind: MemberKind, tags: &Tags) -> Vec<(String, String)> {
    let mut problems = Vec::new();
    if let Some(section) = tags.extra.get(BAD_TLS) {
        let step = format!(
            "Correct the files of the options `{section}.tls_*` on {id} before you restart any node. Its log \
             says what is wrong with them."
        );
        problems.push((format!("{id} cannot use its certificate files"), step));
    }
    let lacks = tags.extra.get(LACKS).map(String::as_str);
    // The voters of a new cluster are empty too, but only until they have met.
    let is_waiting = kind == MemberKind::Learner || lacks == Some(MERGED);
    if left_to_copy(tags).is_some_and(|writes| writes > 0 || is_waiting) {
        let step = format!(
            "Keep the other data nodes running, with the same `replication.mode`, until {id} has copied their \
             multi-master data."
        );
        problems.push((format!("{id} lacks multi-master data"), step));
    }
    if lacks == Some(ENTRIES) {
        let step = format!(
            "{id} lacks committed writes: keep the other nodes running until it has caught up. If it does not, \
             check its disk and its network."
        );
        problems.push((format!("{id} is behind"), step));
    }
    problems
}

#[cfg(test)]
mod tests {
    use quorate_machine::internal::COPYING;

    use super::super::warning_tags::FULL;
    use super::*;

    #[test]
    fn a_voter_that_stays_behind_is_named() {
        let mut tags = Tags::default();
        tags.extra.insert(LACKS.to_owned(), ENTRIES.to_owned());
        let problems = of_member(&NodeId::new("b").unwrap(), MemberKind::Voter, &tags);
        assert_eq!(problems[0].0, "b is behind");
    }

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
