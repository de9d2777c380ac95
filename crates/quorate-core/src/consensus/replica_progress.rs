//! The progress of replicas, as known to the leader.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::id::{LogIndex, NodeId};

/// How far a replica is behind the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Lag {
    /// The number of missing entries.
    pub entries: u64,
    /// Their size in memory, in bytes. If the log is compacted beyond them, the size of the
    /// snapshot that is sent instead, and of the entries after it.
    pub bytes: u64,
    /// The age of the oldest missing entry on the leader's clock; zero if none is missing.
    pub age: Duration,
}

/// A position in the log and the lag behind the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The last entry that is present.
    pub index: LogIndex,
    /// The entries after it.
    pub lag: Lag,
}

/// The progress of one replica, as known to the leader. The replica has reached every position here. It may be further
/// ahead without having reported that yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The replica.
    pub id: NodeId,
    /// How the leader replicates to it.
    pub state: PeerState,
    /// The time since the replica's last response in this term. `None` before the first response: then
    /// its positions are unknown, and the lag is an upper bound.
    pub silent_for: Option<Duration>,
    /// The entries sent to it, whether they arrived or not.
    pub sent: Position,
    /// The entries that it has received. A replica reports entries when they are on its disk, so
    /// this equals `durable`.
    pub received: Position,
    /// The entries on its disk.
    pub durable: Position,
    /// The entries that it has applied. The lag counts committed entries only.
    pub applied: Position,
}

/// How a leader replicates to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerState {
    /// Probing the peer's log, once per `resend_after` of the replication's configuration.
    Probing,
    /// Sending entries as they are appended.
    Streaming,
    /// Sending a snapshot.
    Snapshot {
        /// The bytes that arrived.
        received: u64,
        /// The size of the snapshot, in bytes.
        total: u64,
    },
}
