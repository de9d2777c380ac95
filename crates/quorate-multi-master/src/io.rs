//! Inputs and outputs of the machine, consistency levels, and errors of a write.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{NodeId, majority};
use serde::{Deserialize, Serialize};

use crate::crdt_store::Change;
use crate::lww_cell::Conflict;
use crate::message::Message;

/// How many masters must have a write on their disks before it is acknowledged.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum ConsistencyLevel {
    /// The master that accepted the write. The loss of its disk may lose the write.
    #[default]
    Eventual,
    /// A majority of the masters.
    Quorum,
    /// All masters.
    Strong,
}

impl ConsistencyLevel {
    /// The number of disks among `masters`.
    pub(crate) const fn disks(self, masters: usize) -> usize {
        match self {
            Self::Eventual => 1,
            Self::Quorum => majority(masters),
            Self::Strong => masters,
        }
    }
}

impl fmt::Display for ConsistencyLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Eventual => "eventual",
            Self::Quorum => "quorum",
            Self::Strong => "strong",
        })
    }
}

/// A change that a client requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Sets a register.
    Set {
        /// The name of the register.
        name: Arc<str>,
        /// Its new value.
        value: Bytes,
    },
    /// Deletes a register.
    Delete {
        /// The name of the register.
        name: Arc<str>,
    },
    /// Adds to a counter, which begins at zero.
    Add {
        /// The name of the counter.
        name: Arc<str>,
        /// The number to add. It may be negative.
        by: i64,
    },
    /// Inserts an element into a set.
    Insert {
        /// The name of the set.
        name: Arc<str>,
        /// The element.
        element: Bytes,
    },
    /// Removes an element from a set.
    Remove {
        /// The name of the set.
        name: Arc<str>,
        /// The element.
        element: Bytes,
    },
}

/// The number of a request, chosen by the driver and returned with the response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// An input of [`MultiMaster`](crate::MultiMaster).
#[derive(Debug, Clone)]
pub enum Input {
    /// A client requests a write.
    Write {
        /// The number of the request.
        id: RequestId,
        /// The requested change.
        write: Write,
        /// How many disks must have the write.
        level: ConsistencyLevel,
        /// The wall clock, in microseconds since 1970. It may be wrong.
        wall: u64,
        /// The time limit for the response.
        within: Duration,
    },
    /// A message arrived.
    Received {
        /// The sender.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// A connection to a master was made. Messages can be sent to it from now on.
    Connected(NodeId),
    /// The connection to a master was lost.
    Lost(NodeId),
    /// The list of masters has changed. It includes this one.
    Masters(BTreeSet<NodeId>),
    /// This master was removed from the list. It rejects writes until it receives a new list, but still delivers
    /// those that it has accepted.
    Removed,
    /// Adds the data of a backup, before this master has met any other.
    Restore {
        /// The number of the request.
        id: RequestId,
        /// The data. It must have seen all deletions that this master has forgotten.
        backup: Box<crate::Store>,
    },
}

/// An output of [`MultiMaster`](crate::MultiMaster). The driver holds each output back until all
/// changes before it are durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Append this change to the journal.
    Persist(Change),
    /// Send a message.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// The response to a request.
    Answer {
        /// The number of the request.
        id: RequestId,
        /// The outcome.
        outcome: Result<(), WriteError>,
    },
    /// Two masters changed one key without having seen each other's write.
    Conflict(Conflict),
    /// The data directory held an old copy. The data of `from` has replaced it.
    CopyReplaced {
        /// The master with the complete data.
        from: NodeId,
    },
}

/// Why a write was not acknowledged. Nothing was written, except where the variant says otherwise.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// Too few masters are reachable for the level. Use a lower level, or try again later.
    #[error(
        "nothing was written: level `{level}` needs {needed} masters, and {reachable} are reachable"
    )]
    Unavailable {
        /// The requested level.
        level: ConsistencyLevel,
        /// How many masters the level needs.
        needed: usize,
        /// How many masters are reachable, including this one.
        reachable: usize,
    },
    /// The data directory is empty, and this master has not reached another one yet.
    #[error(
        "nothing was written: this master has an empty data directory and must first reach another master"
    )]
    Empty,
    /// The master was removed from the list. Use another master.
    #[error("nothing was written: this node was removed from the cluster; write to another node")]
    Removed,
    /// The write has taken effect and will be replicated, but too few masters have acknowledged it in time. Repeating
    /// an addition counts it twice.
    #[error(
        "written, but only {disks} of {needed} masters acknowledged it in time; do not repeat an addition"
    )]
    Indeterminate {
        /// How many masters have acknowledged the write.
        disks: usize,
        /// How many masters the level needs.
        needed: usize,
    },
    /// The name is empty or too long.
    #[error("nothing was written: a name has 1 to {max} bytes, and this one has {bytes}")]
    Name {
        /// The length of the name.
        bytes: usize,
        /// The largest length.
        max: usize,
    },
    /// The value or element is too long.
    #[error("nothing was written: a value has at most {max} bytes, and this one has {bytes}")]
    TooLarge {
        /// The length of the value.
        bytes: usize,
        /// The largest length.
        max: usize,
    },
    /// This master's share of the counter would overflow 64 bits.
    #[error("nothing was written: the counter would overflow 64 bits")]
    Overflow,
    /// Too many writes wait for other masters. Try again later.
    #[error("nothing was written: {waiting} writes are waiting for other masters; try again later")]
    Busy {
        /// The number of waiting writes.
        waiting: usize,
    },
    /// Unknown outcome: the disk has not acknowledged the write in time. The write may still happen.
    #[error("the disk did not complete the write in time: it may still take effect")]
    Late,
    /// Unknown outcome: this master has stopped, and the write may have happened.
    #[error("this master has stopped: the outcome is unknown")]
    Ended,
    /// The data has reached its limit. Deletions still work, and so do writes that don't make it larger.
    #[error(
        "nothing was written: the multi-master data would exceed {max} bytes; delete some of it"
    )]
    Full {
        /// The limit.
        max: usize,
    },
}

/// The state of another master, as this one knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MasterStatus {
    /// The master.
    pub master: NodeId,
    /// Whether it is connected and has reported its data.
    pub reachable: bool,
    /// How many writes of this master's data are not known to be on its disk; `None` if it has not reported since this
    /// master started. While it is unreachable, its last report counts.
    pub lag: Option<u64>,
}
