//! [`Message`]: the messages between masters.

use quorate_core::NodeId;
use serde::{Deserialize, Serialize};

use crate::crdt_store::{Forgotten, Received};
use crate::lww_cell::{Cell, Key};
use crate::version_vector::{Actor, VersionVector};

/// A message between two masters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Begins a lane: the sender accepts numbered messages only with `ticket`.
    Open {
        /// The ticket for messages to the sender of this message.
        ticket: Ticket,
        /// The ticket that the sender uses itself.
        known: Option<Ticket>,
    },
    /// A message of a lane.
    Numbered {
        /// The ticket of the lane.
        ticket: Ticket,
        /// The position in the lane, starting at 0.
        number: u64,
        /// The content.
        body: Body,
    },
}

/// The ID of a lane. It is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    pub(crate) receiver: Actor,
    pub(crate) count: u64,
}

/// The content of a numbered message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// The writes on the disk of the sender. It is also the acknowledgement of writes.
    Have {
        /// The writes, as the difference from the previous message of this kind in the lane.
        seen: VersionVector,
        /// The forgotten deletions, also as a difference.
        forgotten: VersionVector,
        /// The highest rank that the sender has seen. 0.1.3 decodes this field.
        stamp: u64,
        /// All masters that the sender ever knew.
        masters: Vec<NodeId>,
    },
    /// A new write that the sender accepted from a client.
    Write(Key, Cell),
    /// Requests the next part of the cells that the sender lacks.
    Pull {
        /// The ID of the request.
        request: u64,
        /// The last key of the previous part.
        after: Option<Key>,
        /// Whether to send all cells, including those that the sender has.
        complete: bool,
    },
    /// The response to `Pull`.
    Part {
        /// The ID of the request.
        request: u64,
        /// The cells, and all writes that the sender had seen when it collected them.
        received: Received,
        /// The last visited key; `None` in the last part.
        next: Option<Key>,
        /// The deletions that the sender has forgotten.
        forgotten: Forgotten,
    },
}
