//! Consistency levels: how many replicas must hold a write, and the outcome of a write.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::id::{LogId, NodeId};

/// How many replicas must hold a write before it is acknowledged. Ordered from least to most safe.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum ConsistencyLevel {
    /// The write is on the leader's disk. A failover may lose it.
    Eventual,
    /// The write is on a majority of the voters and therefore committed. No failover loses it.
    #[default]
    Quorum,
    /// The write is committed and on the disk of every data voter and replica of the configuration
    /// at its index. In a joint configuration both halves count. Members that a committed change
    /// has removed since do not count, nor do members that join later. Unreachable members do
    /// count. Where a witness votes, the write is on at least two disks.
    Strong,
}

impl fmt::Display for ConsistencyLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Eventual => "eventual",
            Self::Quorum => "quorum",
            Self::Strong => "strong",
        })
    }
}

/// The outcome of a write, as far as a node knows. All states but `Pending` are final and the same
/// on every node, since they follow from committed entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum WriteState {
    /// Neither committed nor overwritten yet. Query it again later.
    Pending,
    /// The entry is committed, and no failover loses it. Its command may still have had no effect: a compare-and-swap
    /// may have failed, and a numbered retry takes effect only once.
    Committed,
    /// Another entry is committed at its index, or an entry of a later term before it. The write
    /// had no effect and will have none.
    Overwritten,
    /// The log was compacted beyond this entry and no longer shows its term. It was committed or
    /// overwritten.
    Unknown,
}

/// The outcome of a write and the replicas that hold it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteStatus {
    /// Its entry.
    pub log_id: LogId,
    /// The outcome.
    pub state: WriteState,
    /// The highest level that the write is known to have reached; `None` below the lowest.
    pub reached: Option<ConsistencyLevel>,
    /// The replicas that are known to hold it on disk; empty unless this log holds the entry.
    pub acked: Vec<NodeId>,
    /// The replicas that [`ConsistencyLevel::Strong`] requires and that are not known to hold it.
    pub missing: Vec<NodeId>,
}

impl WriteStatus {
    /// Whether waiting for `level` is over: the level is reached, can no longer be reached, or is
    /// unknown.
    #[must_use]
    pub fn settles(&self, level: ConsistencyLevel) -> bool {
        match self.state {
            WriteState::Pending | WriteState::Committed => self.reached >= Some(level),
            WriteState::Overwritten | WriteState::Unknown => true,
        }
    }
}
