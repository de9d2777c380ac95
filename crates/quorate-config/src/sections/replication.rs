//! The section `[replication]`: the mode, the default consistency level and durability.

use std::fmt;
use std::time::Duration;

use quorate_core::Durability;
use quorate_replication::ConsistencyLevel;
use serde::{Deserialize, Serialize};

/// Replication.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReplicationConfig {
    /// The replication mode. Default `master_slave`. Set the same value on all nodes.
    pub mode: ReplicationMode,
    /// The default consistency level of writes. Default `quorum`. `strong` waits for every data
    /// voter, so the loss of one stops all such writes. `eventual` waits for the leader's disk
    /// only, so a failover may lose the write.
    pub consistency: ConsistencyLevel,
    /// When an entry counts as durable on a node. Default `fsync`. With `memory`, it counts once
    /// the operating system has it. After a power loss of its machine a node then rejoins. If a
    /// majority lost power, the last writes may be lost, and an operator must choose the copy to
    /// continue from.
    pub durability: Durability,
    /// How long a data voter may lag or be unreachable before a witness stands in for it and writes
    /// are acknowledged with a single copy; absent: the longest election timeout. A longer time delays
    /// writes for longer. A shorter one leaves a node behind after a brief problem; it must catch
    /// up before the other node may fail.
    #[serde(with = "humantime_serde")]
    pub single_copy_after: Option<Duration>,
}

/// The replication mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ReplicationMode {
    /// One leader takes all writes, and the others follow its log.
    #[default]
    MasterSlave,
    /// In addition, each data node takes writes of multi-master data, even during a network partition.
    MultiMaster,
}

impl fmt::Display for ReplicationMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::MasterSlave => "master_slave",
            Self::MultiMaster => "multi_master",
        })
    }
}
