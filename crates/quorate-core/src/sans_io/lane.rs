//! The priorities of messages between nodes.

/// The priority of a message to a peer. A transport sends messages of the first lane first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Votes, heartbeats and probes: small messages that are useless when they arrive late.
    Urgent,
    /// Acknowledgements.
    Ack,
    /// New entries.
    Live,
    /// Old entries for a replica that is behind, and forwarded requests.
    CatchUp,
    /// Chunks of a snapshot.
    Snapshot,
}

impl Lane {
    /// All lanes, in the order in which a transport sends.
    pub const ALL: [Self; 5] = [Self::Urgent, Self::Ack, Self::Live, Self::CatchUp, Self::Snapshot];
}
