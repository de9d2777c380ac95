//! The operations of ephemeral nodes: leaving the cluster, and recovering it while it runs.

pub(crate) mod leave;
pub(crate) mod live_recovery;
