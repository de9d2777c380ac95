//! The messages between replicas: append, probe, snapshot chunk, and their replies.

use bytes::Bytes;
use quorate_core::internal::SnapshotSource;
use quorate_core::{
    ClusterTime, Configuration, Entry, LogId, LogIndex, Snapshot, StateDigest, Term,
};
use serde::{Deserialize, Serialize};

use crate::snapshot_checksum::checksum;

/// A message between replicas. Each message carries a term. The receiver must pass
/// [`Message::term`] to its voter before it does anything else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// The leader's entries after `prev`. Without entries it probes whether the receiver holds
    /// `prev`.
    Append {
        /// The leader's term.
        term: Term,
        /// The entry before the first of `entries`.
        prev: LogId,
        /// The leader's commit index.
        commit: LogIndex,
        /// Increases each time the leader restarts sending. Rejections of an older attempt are
        /// ignored.
        attempt: u64,
        /// The entries after `prev`, without a gap.
        entries: Vec<Entry>,
    },
    /// The follower's log equals the leader's up to `matched`, on disk.
    Appended {
        /// The follower's term.
        term: Term,
        /// The attempt of the append or snapshot chunk that is answered.
        attempt: u64,
        /// The last index that is known to be equal and is on the follower's disk.
        matched: LogIndex,
        /// The follower's commit index.
        commit: LogIndex,
    },
    /// The follower does not hold `prev`. It describes its log, so that the leader finds the last
    /// common entry in one round trip.
    Diverged {
        /// The follower's term.
        term: Term,
        /// The attempt of the refused append.
        attempt: u64,
        /// The index at which the follower has no entry or another one.
        prev: LogIndex,
        /// The last entry of each term in the follower's log.
        table: EpochTable,
    },
    /// The leader checks that it still leads, for a round of linearizable reads.
    Probe {
        /// The leader's term.
        term: Term,
        /// The round.
        seq: u64,
    },
    /// The answer to a `Probe`: the follower had promised no later term when the probe arrived.
    ProbeReply {
        /// The follower's term.
        term: Term,
        /// The round.
        seq: u64,
    },
    /// A chunk of a snapshot.
    SnapshotChunk {
        /// The leader's term.
        term: Term,
        /// The attempt to send the snapshot.
        attempt: u64,
        /// Identifies the snapshot.
        head: SnapshotHead,
        /// The position of this chunk in the encoded state, in bytes.
        offset: u64,
        /// The chunk.
        data: Bytes,
    },
    /// How many bytes of a snapshot have arrived. When the snapshot is installed, the follower
    /// answers with `Appended`.
    SnapshotReply {
        /// The follower's term.
        term: Term,
        /// The attempt of the answered chunk.
        attempt: u64,
        /// The last entry of the snapshot.
        last: LogId,
        /// The bytes that arrived without a gap.
        received: u64,
    },
    /// Tells a leader that its term is over.
    Stale {
        /// The receiver's current term.
        term: Term,
    },
    /// The digest of the follower's state, taken at an entry that asks for it.
    Digest {
        /// The follower's term.
        term: Term,
        /// The digest and its index.
        taken: StateDigest,
    },
}

impl Message {
    /// The term of the message. The receiver's voter must see it before the message is processed.
    #[must_use]
    pub const fn term(&self) -> Term {
        match self {
            Self::Append { term, .. }
            | Self::Appended { term, .. }
            | Self::Diverged { term, .. }
            | Self::Probe { term, .. }
            | Self::ProbeReply { term, .. }
            | Self::SnapshotChunk { term, .. }
            | Self::SnapshotReply { term, .. }
            | Self::Stale { term }
            | Self::Digest { term, .. } => *term,
        }
    }

    /// Whether the message reports the sender's progress and may count towards a quorum.
    #[must_use]
    pub const fn is_answer(&self) -> bool {
        !self.is_of_leader()
    }

    /// Whether only a leader sends this message.
    pub(crate) const fn is_of_leader(&self) -> bool {
        matches!(self, Self::Append { .. } | Self::Probe { .. } | Self::SnapshotChunk { .. })
    }
}

/// The metadata of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SnapshotHead {
    /// The last entry that the snapshot contains.
    pub last: LogId,
    /// The cluster time of that entry.
    pub time: ClusterTime,
    /// The configuration at that entry.
    pub configuration: Configuration,
    /// The length of the encoded state, in bytes. For a witness, which gets no state, it is
    /// [`SnapshotHead::WITHHELD`]. A data node refuses that value, since it is above every limit.
    pub state_bytes: u64,
    /// A checksum of the encoded state. Two leaders that took a snapshot at the same index have the
    /// same checksum, so a follower can continue one leader's transfer with the other.
    pub state_sum: u64,
}

impl SnapshotHead {
    /// The metadata of `snapshot`. `O(state)`.
    #[must_use]
    pub fn of(snapshot: &Snapshot) -> Self {
        head_of_source(&snapshot.clone().into())
    }

    /// The `state_bytes` of a snapshot whose state is not sent.
    pub const WITHHELD: u64 = u64::MAX;

    /// The metadata that a witness gets: without the length of the state.
    pub(crate) fn without_state(&self) -> Self {
        Self { state_bytes: Self::WITHHELD, ..self.clone() }
    }
}

/// The metadata of `snapshot`. `O(state)`.
#[must_use]
pub fn head_of_source(snapshot: &SnapshotSource) -> SnapshotHead {
    SnapshotHead {
        last: snapshot.last(),
        time: snapshot.time(),
        configuration: snapshot.configuration().clone(),
        state_bytes: snapshot.state_len() as u64,
        state_sum: checksum(snapshot.state_len(), |range| snapshot.read(range)),
    }
}

/// The last entry of each term in a follower's log.
///
/// Two logs that both hold entries of a term agree up to the shorter end of that term (log
/// matching). The newest common term therefore shows where two logs of any length diverge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochTable {
    /// The follower's commit index. Every later leader holds the entries up to there.
    pub commit: LogIndex,
    /// The last entry of each term above `commit`, ascending. Only the newest
    /// [`EpochTable::LEN_MAX`] terms are listed.
    pub ends: Vec<LogId>,
}

impl EpochTable {
    /// The most terms in the table. If the common term is older, the leader starts at the
    /// follower's commit index and sends some entries twice.
    pub const LEN_MAX: usize = 256;
}
