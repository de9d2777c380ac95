//! Log entries and their payloads.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::consensus::configuration::Configuration;
use crate::id::{LogId, LogIndex};
use crate::time::ClusterTime;

/// An entry of the replicated log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The term and the index.
    pub id: LogId,
    /// The cluster time when the leader appended the entry.
    pub time: ClusterTime,
    /// The content.
    pub payload: Payload,
}

impl Entry {
    /// The approximate size in memory and on the wire, in bytes, with a fixed size for the header.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        const HEADER: usize = 32;
        const PER_MEMBER: usize = 64;
        let payload = match &self.payload {
            Payload::Noop
            | Payload::LeaseEnded
            | Payload::Compare(_)
            | Payload::Withheld
            | Payload::Format3
            | Payload::Format4 => 0,
            Payload::Command(bytes) => bytes.len(),
            Payload::Configuration(config) => config.ids().count() * PER_MEMBER,
        };
        HEADER + payload
    }
}

/// The content of a log entry.
// Logs store the variants by position, so each of them stays.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// Nothing. A new leader appends it first, because entries of earlier terms are committed only
    /// together with an entry of its own term. A leader also renews its lease with it: see
    /// `quorate-replication`.
    Noop,
    /// A command for the state machine, encoded.
    Command(Bytes),
    /// A new configuration, in force from this entry on.
    Configuration(Configuration),
    /// The leader has given up its read lease, so the next leader need not wait until the lease
    /// expires.
    LeaseEnded,
    /// Compares the states of the replicas. Each replica computes the digest of its state after
    /// this entry. The content is the digest that a quorum had after the previous entry of this
    /// kind. A replica with a different digest has a damaged state.
    Compare(Option<StateDigest>),
    /// The placeholder for a command in the log of a witness. It is never applied, and never in the
    /// log of any other node.
    Withheld,
    /// Switches the cluster to format 3, because all members support it. A release that reads only
    /// format 2 cannot decode this variant. Each later format gets its own variant.
    Format3,
    /// Switches the cluster from format 3 to format 4, as [`Format3`](Self::Format3) does.
    Format4,
}

impl Payload {
    /// The format that begins with this entry; `None` if the entry changes no format.
    #[must_use]
    pub const fn begins_format(&self) -> Option<u32> {
        match self {
            Self::Format3 => Some(3),
            Self::Format4 => Some(4),
            Self::Noop
            | Self::Command(_)
            | Self::Configuration(_)
            | Self::LeaseEnded
            | Self::Compare(_)
            | Self::Withheld => None,
        }
    }

    /// The payload for a witness: a command becomes a placeholder.
    #[must_use]
    pub fn for_witness(&self) -> Self {
        match self {
            Self::Command(_) => Self::Withheld,
            other => other.clone(),
        }
    }
}

/// The digest of the state machine after an entry of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StateDigest {
    /// The last applied index at the time of the digest.
    pub index: LogIndex,
    /// The result of [`RawStateMachine::digest`](crate::RawStateMachine::digest).
    pub digest: u64,
}
