//! The inputs, outputs, events and roles of a [`Voter`](crate::Voter).

use quorate_core::{Ballot, LeadershipProof, NodeId, Term};

use crate::message::Message;

/// An input of a [`Voter`](crate::Voter).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// A message from another voter arrived.
    Received {
        /// The sender, as authenticated by the transport.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// A message of another protocol carried this term. The voter adopts a higher term.
    TermSeen {
        /// The term in the message.
        term: Term,
        /// The sender of the message.
        from: NodeId,
    },
    /// The log accepted an append request of the leader of `term`, which counts as a heartbeat.
    LeaderHeard {
        /// The leader.
        leader: NodeId,
        /// The term it leads.
        term: Term,
    },
    /// A peer acknowledged something in the current term, which counts as a heartbeat reply.
    PeerHeard {
        /// The peer.
        peer: NodeId,
    },
    /// This ballot and every earlier ballot are durable.
    Persisted(Ballot),
    /// Stop leading or campaigning at once, and wait one election timeout before the next campaign.
    Resign,
    /// The leader's host refused or reset the connection, so its process is most likely gone. The
    /// voter campaigns soon, and votes for other candidates at once.
    LeaderLost {
        /// The leader that was lost.
        leader: NodeId,
    },
    /// Transfer leadership to this voter as soon as it has [`CaughtUp`](Self::CaughtUp). The voter
    /// answers with [`Event::TransferStarted`] if the transfer can begin, and at its end with
    /// [`Event::TransferCompleted`] or [`Event::TransferFailed`].
    TransferLeadership {
        /// The transfer target: a voter with a priority above 0.
        to: NodeId,
    },
    /// This peer holds the whole log durably, and nothing is appended until the transfer ends.
    CaughtUp {
        /// The transfer target.
        peer: NodeId,
    },
}

/// An output of a [`Voter`](crate::Voter). Carry outputs out in their order.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Make this ballot durable, then answer with [`Input::Persisted`]. Messages that follow, in
    /// this step *or a later one*, depend on it: a repeated vote comes without a second `Persist`.
    /// [`PersistBarrier`](quorate_core::PersistBarrier) holds them back.
    Persist(Ballot),
    /// Send a message.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
        /// Whether the message may leave before earlier records are durable: heartbeats, their
        /// replies and [`Message::TimeoutNow`], which claim nothing that is not yet durable.
        overtakes: bool,
    },
    /// This node won the election. The log needs the proof to append entries as leader.
    Elected(LeadershipProof),
    /// An event for operators and other protocols.
    Event(Event),
}

/// An event of the election, for operators and other protocols.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// This node became the leader.
    BecameLeader {
        /// The term it leads.
        term: Term,
    },
    /// This node follows `leader`. With `None`, it stepped down or lost contact to its leader.
    BecameFollower {
        /// The leader, if known.
        leader: Option<NodeId>,
        /// The current term.
        term: Term,
    },
    /// This node campaigns in `term`.
    BecameCandidate {
        /// The term of the campaign.
        term: Term,
    },
    /// No quorum answered this node for an election timeout.
    QuorumLost,
    /// After [`QuorumLost`](Self::QuorumLost): a quorum answers again, or a leader was heard.
    QuorumRegained,
    /// This leader began a leadership transfer. Append nothing until the transfer ends.
    TransferStarted {
        /// The transfer target.
        to: NodeId,
    },
    /// The leadership transfer succeeded.
    TransferCompleted {
        /// The new leader.
        to: NodeId,
        /// The term of the new leader.
        term: Term,
    },
    /// The leadership transfer could not begin, or the target did not lead within an election
    /// timeout. If this node is still the leader, it continues to lead.
    TransferFailed {
        /// The transfer target.
        to: NodeId,
        /// Whether the target was told to campaign, and may still do so.
        told: bool,
    },
}

/// The role of a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Waits for messages from a leader.
    Follower,
    /// Asks for pre-votes, in an unchanged term.
    PreCandidate,
    /// Asks for votes, in a new term.
    Candidate,
    /// Leads the term.
    Leader,
}
