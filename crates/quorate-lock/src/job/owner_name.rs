//! The owner of a job's lock, which tells operators on which node the job runs.

/// An owner name: the node if it is known, and two numbers that make the name unique.
pub(super) fn owner_name(node: Option<&str>, instance: u64, number: u64) -> String {
    match node {
        Some(node) => format!("{node}/{instance:x}/{number}"),
        None => format!("{instance:x}/{number}"),
    }
}

/// The node in an owner name.
pub(super) fn node_of(owner: &str) -> Option<&str> {
    owner.rsplitn(3, '/').nth(2)
}
