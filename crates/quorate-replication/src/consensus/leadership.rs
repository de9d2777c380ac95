//! [`Leadership`]: decides which node leads a log.

use std::fmt::Debug;

use quorate_core::{Ballot, CurrentTerm, Instant, LeadershipProof, NodeId, Outbox, Term};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::io::{Input, Output};
use crate::replicator::Replicator;

/// Decides which node leads a log: an election, or a named master ([`Mastership`](crate::Mastership)).
///
/// It is a part of [`Consensus`](crate::Consensus), which connects it with the log.
pub trait Leadership: Debug + Send + 'static {
    /// The events that it handles.
    type Input;
    /// The actions that it requests.
    type Output: Debug + Send;
    /// A message between the nodes.
    type Message: Debug + Serialize + DeserializeOwned + Send + 'static;
    /// A notification for the owner.
    type News: Debug + Send;
    /// The owner's request for a particular node to lead.
    type Nomination: Debug + Send + 'static;

    /// The current term. The log borrows it.
    fn current_term(&self) -> &CurrentTerm;

    /// The leader, if it is another node and known.
    fn leader(&self) -> Option<&NodeId>;

    /// Whether this node leads `log`.
    fn is_leading(&self, log: &Replicator) -> bool;

    /// Applies one input.
    fn step(
        &mut self,
        now: Instant,
        input: Self::Input,
        log: &Replicator,
        out: &mut Outbox<Self::Output>,
    );

    /// Processes timers.
    fn wake(&mut self, now: Instant, log: &Replicator, out: &mut Outbox<Self::Output>);

    /// When [`wake`](Self::wake) is due next.
    fn deadline(&self, log: &Replicator) -> Option<Instant>;

    /// The input for the term of a message of the log. Comes before the log processes the message.
    fn term_seen(term: Term, from: NodeId) -> Self::Input;

    /// The input for a ballot that is durable, with every earlier one.
    fn persisted(ballot: Ballot) -> Self::Input;

    /// The input for an output of the log that concerns the leadership; `None` if it does not matter.
    fn heard(output: Output) -> Option<Self::Input>;

    /// The input for a message. `counts` is `false` if the sender's disk is not the one in the
    /// configuration, in which case its vote does not count.
    fn received(from: NodeId, message: Self::Message, counts: bool) -> Option<Self::Input>;

    /// The input for a nomination by the owner.
    fn nominated(wish: Self::Nomination) -> Self::Input;

    /// What an output asks for.
    fn task(output: Self::Output) -> LeadershipTask<Self::Message, Self::News>;
}

/// What a [`Leadership`] asks for. Tasks are carried out in order.
#[derive(Debug)]
pub enum LeadershipTask<M, N> {
    /// Make this ballot durable.
    Persist(Ballot),
    /// Send a message.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: M,
        /// Whether the message may leave before earlier ballots are durable.
        overtakes: bool,
    },
    /// This node leads from now on.
    Lead(LeadershipProof),
    /// Pass an input to the log if this node leads, notify the owner, or both.
    Tell {
        /// The input for the log.
        log: Option<Input>,
        /// The news.
        news: Option<N>,
    },
}
