//! The messages with which a named node becomes master: ask, claim, promise.

use quorate_core::{LogId, MasterNomination, Term};
use serde::{Deserialize, Serialize};

/// A message about the master. The transport identifies the sender.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MastershipMessage {
    /// The sender was named as master and asks for the state of the voters. It commits no node to
    /// anything.
    Ask {
        /// The nomination; its owner is the sender.
        word: MasterNomination,
    },
    /// The response to an `Ask`. It commits no node to anything.
    Answer {
        /// The highest term that the sender has promised.
        term: Term,
        /// The sender's newest entry.
        tip: LogId,
        /// Whether the sender leads, and whether it transfers its leadership.
        stance: Stance,
    },
    /// The named node asks a node with a longer log to lead, to bring it up to date, and to
    /// transfer the leadership to it.
    StandIn {
        /// The highest term that the sender knows. A receiver that has promised a later term
        /// ignores the request.
        term: Term,
    },
    /// The sender asks for the promise of a term.
    Claim {
        /// The term. The sender has promised it to itself, durably.
        term: Term,
    },
    /// The answer to a `Claim`.
    Promise {
        /// The highest term that the sender has promised, durably.
        term: Term,
        /// Whether the term is promised to the receiver.
        granted: bool,
        /// The sender's newest entry when it answered.
        tip: LogId,
    },
}

impl MastershipMessage {
    /// Whether the message may count towards a quorum.
    #[must_use]
    pub const fn is_promise(&self) -> bool {
        matches!(self, Self::Promise { .. })
    }
}

/// How a node responds to the named master.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stance {
    /// The node does not lead.
    Follows,
    /// The node leads and stays leader: a higher nomination names it, or another node.
    Leads,
    /// The node leads until the named master has its log, and transfers the leadership then.
    Yields,
    /// The node has transferred its leadership: the named master has the whole log, and all of it
    /// is committed.
    Yielded,
}
