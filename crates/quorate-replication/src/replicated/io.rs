//! Inputs, outputs and messages of [`Replicated`](crate::Replicated).

use bytes::Bytes;
use quorate_core::{
    Change, ChangeRefused, DiskId, Lane, LogId, LogIndex, MasterNomination, NodeId, Record, Token,
};
use serde::{Deserialize, Serialize};

use crate::io::{Distrust, ProposalId, ProposeRefused, ReadId};
use crate::message::Message;
use crate::named_master::MastershipMessage;

/// An event for a [`Replicated`](crate::Replicated) state.
///
/// `N` is [`Leadership::Nomination`](crate::Leadership::Nomination), and `M` is
/// [`Leadership::Message`](crate::Leadership::Message).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicatedInput<N = MasterNomination, M = MastershipMessage> {
    /// This node's source names a master. Replaces the previous nomination. In an election: the leader
    /// transfers its leadership to this node.
    Named(N),
    /// A message arrived.
    Received {
        /// The sender.
        from: NodeId,
        /// The sender's disk, from the handshake of its stream; [`DiskId::NONE`] if the transport
        /// does not know it.
        disk: DiskId,
        /// The message.
        message: ReplicatedMessage<M>,
    },
    /// All records up to this token are durable.
    Persisted(Token),
    /// A command of the state machine. Answered once, by `Applied`, `Refused` or `Unknown`.
    Propose {
        /// Identifies the request in its answer; must be unique.
        id: ProposalId,
        /// The command, encoded.
        command: Bytes,
    },
    /// A membership change. Answered once, by `Applied`, `ChangeRefused` or `Unknown`.
    Change {
        /// Identifies the request in its answer; must be unique.
        id: ProposalId,
        /// The change.
        change: Change,
    },
    /// A linearizable read: it sees every write that was answered before. Answered once.
    Read {
        /// Identifies the read in its answer.
        id: ReadId,
    },
    /// This node is connected to the peer.
    PeerConnected(NodeId),
    /// The connection to the peer is lost.
    PeerLost(NodeId),
    /// Changes nothing. It triggers a turn, after which the driver looks at the machine.
    Look,
}

/// An action for the owner of a [`Replicated`](crate::Replicated) state. Actions are carried out in
/// order. The owner need not hold messages back: a message that depends on a record comes when the
/// record is durable.
///
/// `M` is [`Leadership::Message`](crate::Leadership::Message).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicatedOutput<M = MastershipMessage> {
    /// Write a record and report when it is durable. Tokens rise by one.
    Persist {
        /// Identifies the record.
        token: Token,
        /// The record.
        record: Record,
    },
    /// Send a message. It may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The priority. Messages of one lane keep their order.
        lane: Lane,
        /// The message.
        message: ReplicatedMessage<M>,
    },
    /// The proposal was appended to this leader's log. The answer follows.
    Proposed {
        /// The proposal.
        id: ProposalId,
        /// Its entry.
        at: LogId,
    },
    /// The command or membership change is committed and took effect.
    Applied {
        /// The proposal.
        id: ProposalId,
        /// Its entry.
        at: LogId,
        /// The answer of the state machine; empty for a membership change.
        answer: Bytes,
    },
    /// The command had no effect and will have none.
    Refused {
        /// The proposal.
        id: ProposalId,
        /// The reason.
        why: ProposeRefused,
    },
    /// The membership change had no effect and will have none.
    ChangeRefused {
        /// The proposal.
        id: ProposalId,
        /// The reason; `None` if this node does not lead.
        why: Option<ChangeRefused>,
    },
    /// The outcome is unknown, because this node stopped leading first.
    Unknown {
        /// The proposal.
        id: ProposalId,
        /// The proposal took effect if exactly this entry is committed. `None` for a membership
        /// change that was not completely appended.
        at: Option<LogId>,
    },
    /// The state may be read now.
    Readable {
        /// The read.
        id: ReadId,
    },
    /// The read failed: this node does not lead, or too many reads wait.
    ReadRefused {
        /// The read.
        id: ReadId,
    },
    /// A peer sent a message that no correct peer can send. The message was ignored. Raise an
    /// alarm.
    Distrusted {
        /// The peer.
        peer: NodeId,
        /// The violation.
        why: Distrust,
    },
    /// This node's state differs from the state that a quorum computed from the same log. Stop the
    /// node: its memory or disk is damaged, or its state machine is not deterministic.
    Diverged {
        /// The index at which the digests differed.
        at: LogIndex,
    },
    /// A leader's snapshot cannot be restored. Stop this node. Its state is unchanged.
    Failed(quorate_core::RestoreError),
}

/// A message between nodes with a [`Replicated`](crate::Replicated) state.
///
/// `M` is [`Leadership::Message`](crate::Leadership::Message).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicatedMessage<M = MastershipMessage> {
    /// A message about the master, or of the election.
    Mastership(M),
    /// A message of the log.
    Log(Message),
}
