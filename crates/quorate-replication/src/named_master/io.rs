//! Inputs and outputs of [`Mastership`](crate::Mastership).

use quorate_core::{Ballot, LeadershipProof, MasterNomination, NodeId, Term};

use super::message::MastershipMessage;

/// An event for a [`Mastership`](crate::Mastership).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MastershipInput {
    /// This node's source names a master. Replaces the previous nomination.
    Named(MasterNomination),
    /// A message arrived.
    Received {
        /// The sender.
        from: NodeId,
        /// The message.
        message: MastershipMessage,
    },
    /// A message of the log carries this term. Comes before the log processes the message.
    TermSeen(Term),
    /// This ballot and every earlier one are durable.
    Persisted(Ballot),
    /// The transfer target has the whole log: [`Output::CaughtUp`](crate::Output::CaughtUp).
    CaughtUp {
        /// The transfer target.
        peer: NodeId,
    },
    /// The leader of a term was heard: [`Output::LeaderHeard`](crate::Output::LeaderHeard).
    LeaderHeard {
        /// The leader.
        leader: NodeId,
        /// Its term.
        term: Term,
    },
}

/// An action for the owner of a [`Mastership`](crate::Mastership). Actions are carried out in
/// order.
#[derive(Debug, PartialEq, Eq)]
pub enum MastershipOutput {
    /// Make this ballot durable. All later outputs depend on it, except messages with `overtakes`.
    Persist(Ballot),
    /// Send a message.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: MastershipMessage,
        /// Whether the message may be sent before earlier records are durable, because it promises
        /// nothing.
        overtakes: bool,
    },
    /// A quorum has promised the term: pass this to [`Input::Lead`](crate::Input::Lead).
    Elected(LeadershipProof),
    /// Begin a leadership transfer with [`Input::TransferLeadership`](crate::Input::TransferLeadership).
    TransferLeadership {
        /// The transfer target.
        to: NodeId,
    },
    /// The transfer target is silent: pass this to
    /// [`Input::CancelTransfer`](crate::Input::CancelTransfer).
    CancelTransfer,
}
