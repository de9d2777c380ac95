//! Messages between nodes on their streams.

use quorate_core::{Lane, Term};
use quorate_kv::{Answer, Request};
use serde::{Deserialize, Serialize};

/// A message from node to node. Its sender is known from the stream's handshake.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerMessage {
    /// Votes, heartbeats and leadership transfer.
    Election(quorate_election::Message),
    /// Log entries, acknowledgements and snapshots.
    Replication(quorate_replication::Message),
    /// A client's request, forwarded to the leader.
    Forward {
        /// Chosen by the sender; comes back with the answer.
        id: u64,
        /// How long the client still waits, in milliseconds.
        wait_ms: u32,
        /// The request.
        request: Request,
    },
    /// The answer to a forwarded request.
    Answer {
        /// The number of the forwarded request.
        id: u64,
        /// The outcome.
        answer: Answer,
    },
    /// The bootstrap of the cluster.
    Bootstrap(quorate_election::BootstrapMessage),
    /// The rollback check of a restarted node's disk.
    RollbackCheck(quorate_election::RollbackCheckMessage),
}

impl PeerMessage {
    /// The sender's term; `None` for messages without a term.
    #[must_use]
    pub const fn term(&self) -> Option<Term> {
        match self {
            Self::Election(message) => Some(message.term()),
            Self::Replication(message) => Some(message.term()),
            Self::Forward { .. }
            | Self::Answer { .. }
            | Self::Bootstrap(_)
            | Self::RollbackCheck(_) => None,
        }
    }
}

/// The lane of forwarded requests and their answers: clients wait for them.
pub(crate) const FORWARD_LANE: Lane = Lane::Live;
