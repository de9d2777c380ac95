//! The durable state of a node: the records of its journal, and the state recovered from them.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::consensus::configuration::Configuration;
use crate::consensus::read_lease::LeaseTiming;
use crate::id::{BootEpoch, ClusterId, DiskId, LogId, LogIndex, NodeId, Term};
use crate::storage::log_entry::Entry;
use crate::time::ClusterTime;

/// When a node may acknowledge log entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// When the entries are on disk. Only the loss of the disk can lose them.
    #[default]
    Fsync,
    /// When the operating system has the entries in its cache. They survive a crash of the process,
    /// but not a power loss: after that, the node counts as a node that lost its disk. Votes and
    /// bootstrap promises are always on disk.
    Memory,
}

impl fmt::Display for Durability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Fsync => "fsync",
            Self::Memory => "memory",
        })
    }
}

/// The current term of a voter, and its vote in that term.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Ballot {
    /// The current term.
    pub term: Term,
    /// The candidate that received the vote in `term`; `None` if the node has not voted.
    pub vote: Option<NodeId>,
}

/// The identity of a data directory: its node, cluster and disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The node.
    pub node: NodeId,
    /// The cluster; [`ClusterId::NONE`] before the bootstrap.
    pub cluster: ClusterId,
    /// The number of starts with this data directory, including the current start.
    pub boot: BootEpoch,
    /// The id of the data directory. It never changes.
    pub disk: DiskId,
    /// The lease timing with which the node was started last.
    pub lease: LeaseTiming,
}

/// A ballot number of the bootstrap, which is a single-decree Paxos. Ordered by its fields.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct BootstrapBallot {
    /// The round. A proposer uses a higher round than all rounds that it has seen.
    pub round: u64,
    /// The proposer's priority.
    pub priority: u8,
    /// The proposer; `None` only in the lowest ballot.
    pub proposer: Option<NodeId>,
}

/// The proposed id and first configuration of a new cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapProposal {
    /// The new cluster id.
    pub cluster: ClusterId,
    /// The first members.
    pub configuration: Configuration,
}

/// The durable state of a node as acceptor during the bootstrap, as in single-decree Paxos.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BootstrapPromise {
    /// The node has promised to accept no proposal with a lower ballot.
    pub promised: BootstrapBallot,
    /// The last accepted proposal and its ballot.
    pub accepted: Option<(BootstrapBallot, BootstrapProposal)>,
}

/// The state of the state machine after an entry of the log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last entry that the snapshot contains.
    pub last: LogId,
    /// The cluster time of that entry.
    pub time: ClusterTime,
    /// The configuration in force at that entry.
    pub configuration: Configuration,
    /// The state, encoded by the state machine.
    pub state: Bytes,
}

impl Snapshot {
    /// The last bytes of the state in a snapshot of format 3. No state of format 2 ends with these
    /// bytes: its last field is a `u64`, and each encoded `u64` differs from them in some byte.
    pub const FORMAT_3: [u8; 9] = *b"quorate\x03\xff";

    /// The last bytes of the state in a snapshot of format 4, as [`FORMAT_3`](Self::FORMAT_3).
    pub const FORMAT_4: [u8; 9] = *b"quorate\x04\xff";

    /// The lowest format that a release must support to restore the snapshot.
    #[must_use]
    pub fn format(&self) -> u32 {
        if self.state.ends_with(&Self::FORMAT_4) {
            4
        } else if self.state.ends_with(&Self::FORMAT_3) {
            3
        } else {
            2
        }
    }

    /// The snapshot for a witness: the same metadata without the state.
    #[must_use]
    pub fn without_state(&self) -> Self {
        let Self { last, time, configuration, .. } = self;
        let configuration = configuration.clone();
        Self { last: *last, time: *time, configuration, state: Self::no_state(self.format()) }
    }

    /// The bytes that a witness stores in place of a state of `format`. Before format 4 they do not contain the format.
    #[must_use]
    pub const fn no_state(format: u32) -> Bytes {
        if format < 4 { Bytes::new() } else { Bytes::from_static(&Self::FORMAT_4) }
    }

    /// Whether this is a snapshot of a witness.
    #[must_use]
    pub fn is_without_state(&self) -> bool {
        self.state.is_empty() || self.state == Self::FORMAT_4[..]
    }
}

/// Entries with commands that a node removed from its log, because the leader's log has other
/// entries at the same indexes.
///
/// A client may have an acknowledgement for them from this node. Another node may still have the
/// entries, so they can come back. They are lost for certain only when other entries are committed
/// at their indexes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolledBackEntries {
    /// The id of the removal: the term of that leader and the first removed index. It is unique on
    /// a disk, except that a crash can repeat a removal.
    pub at: LogId,
    /// The removed entries that contain commands, in order; at least one.
    pub entries: Vec<Entry>,
}

/// A record of the journal. Records are applied in the order in which they were written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// Replaces the earlier identity.
    Identity(Identity),
    /// Replaces the earlier ballot.
    Ballot(Ballot),
    /// Replaces the earlier bootstrap promise.
    #[doc(alias = "BootstrapPromise")]
    Pledge(BootstrapPromise),
    /// Entries with consecutive indexes, at least one. They replace all entries from the first
    /// index on.
    Entries(Vec<Entry>),
    /// The commit index. It may lag behind. Entries up to it are never truncated.
    Commit(LogIndex),
    /// A snapshot. The journal may delete entries up to `last`.
    Snapshot(Snapshot),
    /// Entries that the next entries or snapshot record removes from the log. Durable before that
    /// record is written.
    #[doc(alias = "RolledBack")]
    Rejected(RolledBackEntries),
    /// Deletes the rolled-back entries with this id, because they have been resubmitted or
    /// discarded.
    Settled(LogId),
    /// Puts the journal aside because its content is unreliable, and starts an empty journal with
    /// this identity. After this record, the journal must be opened again before the next write.
    #[doc(alias = "Reset")]
    Anew(Identity),
}

impl Record {
    /// The lowest format that a release must support to decode the record.
    #[must_use]
    pub fn format(&self) -> u32 {
        match self {
            Self::Entries(entries) => {
                entries.iter().filter_map(|entry| entry.payload.begins_format()).max().unwrap_or(2)
            }
            Self::Snapshot(snapshot) => snapshot.format(),
            Self::Identity(_)
            | Self::Ballot(_)
            | Self::Pledge(_)
            | Self::Commit(_)
            | Self::Rejected(_)
            | Self::Settled(_)
            | Self::Anew(_) => 2,
        }
    }
}

/// The state recovered from a journal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recovered {
    /// The last identity; `None` if the data directory is new.
    pub identity: Option<Identity>,
    /// The last ballot.
    pub ballot: Ballot,
    /// The last bootstrap promise.
    pub pledge: BootstrapPromise,
    /// The newest snapshot.
    pub snapshot: Option<Snapshot>,
    /// The log entries, with consecutive indexes. Some of them may be in the snapshot, too.
    pub entries: Vec<Entry>,
    /// The highest durable commit index.
    pub commit: LogIndex,
    /// The rolled-back entries that were not resubmitted or discarded yet, ordered by id.
    pub rejected: Vec<RolledBackEntries>,
}
