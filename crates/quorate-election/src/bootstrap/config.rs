//! The configuration of the cluster bootstrap: the number of first members, and its timing.

use std::time::Duration;

/// The configuration of the cluster bootstrap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootstrapConfig {
    /// The number of first members. With seeds, 1 means that the node only joins clusters.
    pub min_nodes: usize,
    /// How long the discovered nodes must stay the same before this node acts, so that a node that
    /// starts a moment later is included. Default 200 ms.
    pub settle: Duration,
    /// The interval at which unanswered requests are repeated. Default 500 ms.
    pub retry: Duration,
    /// The maximum duration of a round, after which another round begins. Default 3 s.
    pub round_max: Duration,
}

impl BootstrapConfig {
    /// The defaults for `min_nodes` first members.
    #[must_use]
    pub const fn new(min_nodes: usize) -> Self {
        Self {
            min_nodes,
            settle: Duration::from_millis(200),
            retry: Duration::from_millis(500),
            round_max: Duration::from_secs(3),
        }
    }
}
