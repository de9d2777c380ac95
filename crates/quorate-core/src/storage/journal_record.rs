//! The durable state of a node: the records of its journal, and the state recovered from them.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::consensus::read_lease::LeaseTiming;
use crate::id::{BootEpoch, ClusterId, DiskId, LogId, LogIndex, NodeId, Term};
use crate::storage::bootstrap_promise::BootstrapPromise;
use crate::storage::log_entry::Entry;
use crate::storage::snapshot::Snapshot;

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
    /// The ID of the data directory. It never changes.
    pub disk: DiskId,
    /// The lease timing with which the node was started last.
    pub lease: LeaseTiming,
}

/// Entries with commands that a node removed from its log, because the leader's log has other
/// entries at the same indexes.
///
/// A client may have an acknowledgement for them from this node. Another node may still have the entries, so they can
/// come back. They are permanently lost only when other entries are committed at their indexes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolledBackEntries {
    /// The ID of the removal: the term of that leader and the first removed index. It is unique on
    /// a disk, except that a crash can repeat a removal.
    pub at: LogId,
    /// The removed entries that contain commands, in order; at least one.
    pub entries: Vec<Entry>,
}

/// A record of the journal. Records are applied in the order in which they were written.
// Journals store the variants by position, so each of them stays.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// Replaces the earlier identity.
    Identity(Identity),
    /// Replaces the earlier ballot.
    Ballot(Ballot),
    /// Replaces the earlier bootstrap promise.
    BootstrapPromise(BootstrapPromise),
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
    /// Deletes the rolled-back entries with this ID, because they have been resubmitted or
    /// discarded.
    Settled(LogId),
    /// Puts the journal aside because its content is unreliable, and starts an empty journal with
    /// this identity. After this record, the journal must be opened again before the next write.
    Reset(Identity),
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
            | Self::BootstrapPromise(_)
            | Self::Commit(_)
            | Self::Rejected(_)
            | Self::Settled(_)
            | Self::Reset(_) => 2,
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
    pub promise: BootstrapPromise,
    /// The newest snapshot.
    pub snapshot: Option<Snapshot>,
    /// The log entries, with consecutive indexes. Some of them may be in the snapshot, too.
    pub entries: Vec<Entry>,
    /// The highest durable commit index.
    pub commit: LogIndex,
    /// The rolled-back entries that were not resubmitted or discarded yet, ordered by ID.
    pub rejected: Vec<RolledBackEntries>,
}
