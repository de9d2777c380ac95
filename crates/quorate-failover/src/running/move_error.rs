//! [`MoveError`].

use std::time::Duration;

use quorate_core::{NodeId, Unanswered};

/// Why a move of the role did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MoveError {
    /// Nothing was changed.
    #[error(
        "{to} is not ready to become primary: start its program and wait until it is healthy; ready \
         are: {}", listed(.ready)
    )]
    NotReady {
        /// The node that was named.
        to: NodeId,
        /// The nodes that are ready.
        ready: Vec<NodeId>,
    },
    /// Nothing was changed.
    #[error(
        "no other node is ready to become primary: start the program on another node, and make its critical checks \
         pass. To retry a node whose program has failed, name it"
    )]
    NoCandidate,
    /// Nothing was changed: there is no home before the first primary.
    #[error("there is no home yet: name a node and switch over to it")]
    NoHome,
    /// The order was carried out by another node, or replaced, or it was too old.
    #[error("{to} did not become primary; the last primary is {}", .last.as_ref().map_or("unknown", NodeId::as_str))]
    NotMoved {
        /// The node that should have become primary.
        to: NodeId,
        /// The newest primary.
        last: Option<NodeId>,
    },
    /// The role moved, but the program there ended before it had passed its checks. The home is unchanged, and the role goes
    /// back.
    #[error("{to} became primary, but gave the role up before its program had served: {cause}")]
    NotServed {
        /// The node that became primary.
        to: NodeId,
        /// The error of its program, or why the role moved on.
        cause: String,
    },
    /// The role has not moved, and the order has ended. Once its program is gone, the primary gives the role up by itself.
    #[error(
        "{primary} could not stop its program, and keeps the role while that passes its check: stop the program \
         manually, and then fix failover.stop. Stopping quorated there forces the move, but the program may then run twice"
    )]
    NotStopped {
        /// The node that still has the role.
        primary: NodeId,
    },
    /// The role has moved, but the program of the previous primary may still be running.
    #[error(
        "{to} is primary now, but the previous primary could not stop its program: check that nothing of it is left \
         there, and fix failover.stop"
    )]
    MovedWithoutStop {
        /// The new primary.
        to: NodeId,
    },
    /// Nothing was changed: failover is off, or this node stops.
    #[error(transparent)]
    NotRunning(#[from] Unanswered),
    /// The role may still move, so check the status. Name the node if you repeat the order, because without a node it
    /// may move the role once more.
    #[error("the outcome is unknown after {waited:?}: check the status before you retry ({cause})")]
    Unknown {
        /// How long the call has waited.
        waited: Duration,
        /// The last error.
        cause: String,
    },
}

fn listed(nodes: &[NodeId]) -> String {
    let names: Vec<&str> = nodes.iter().map(NodeId::as_str).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}
