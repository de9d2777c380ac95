//! Remembers that this node holds writes which its cluster has lost. Otherwise a snapshot could replace them after a
//! restart, because a leader that has compacted its log can no longer show that it differs.

use quorate_core::ClusterId;
use quorate_status::Problem;
use quorate_storage::Journal;
use quorate_storage::internal::{has_flag, set_flag};

use crate::runtime::inner::Symptoms;

/// Shows the problem in the health summary. Returns whether it is new.
pub(super) fn report(symptoms: &Symptoms) -> bool {
    // Every node gives the same advice, so there is no step of this node's own.
    symptoms.set_problem(Problem::WritesLost, Some(String::new()))
}

/// Whether an earlier run has left the [`mark`]. Blocks.
pub(super) fn is_marked(journal: &Journal, cluster: ClusterId) -> bool {
    has_flag(journal, &flag(cluster))
}

/// A failure is only logged. Blocks.
pub(super) fn mark(journal: &mut Journal, cluster: ClusterId) {
    if let Err(error) = set_flag(journal, &flag(cluster)) {
        tracing::error!(%error, "could not write to the data directory: copy it before you restart this node");
    }
}

/// A recovery from this directory yields a new cluster ID, and so ends the problem.
fn flag(cluster: ClusterId) -> String {
    format!("holds-lost-writes-{cluster}")
}
