//! The arguments of faults: [`Target`], partition shapes, crash points and disk losses.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::seat::{Seat, SeatSet};

/// The node that a fault hits. Written `n3`, `leader` or `follower`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Target {
    /// This node.
    Seat(Seat),
    /// The node that is leader when the fault begins.
    Leader,
    /// A random live node that is not leader when the fault begins.
    Follower,
}

/// Which nodes a partition separates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs, reason = "each variant's sentence names its arguments")]
pub enum PartitionShape {
    /// `left` from all other nodes.
    Halves { left: SeatSet },
    /// `target` from all other nodes.
    One { target: Target },
    /// `left` from all other nodes, but `target` reaches both sides.
    Bridge { target: Target, left: SeatSet },
    /// Each node reaches only its two neighbours in a ring.
    Ring,
    /// Clients from the nodes in `cut`.
    Clients { cut: SeatSet },
}

/// In which direction messages are blocked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// In both directions.
    #[default]
    Both,
    /// Messages to the target (or to `left`, or to `cut`).
    In,
    /// Messages from the target (or from `left`, or from `cut`).
    Out,
}

/// The effect of a crash on the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskLoss {
    /// Only the process ends; the disk keeps all writes.
    #[default]
    Nothing,
    /// Power failure: all unsynced writes are lost.
    All,
    /// Power failure: some of the unsynced writes are lost.
    Some,
    /// Power failure: the unsynced writes survive in order up to a torn one.
    Torn,
    /// The process restarts on the copy of its disk with which it last started.
    Older,
    /// The process restarts on an empty disk.
    Wiped,
}

impl DiskLoss {
    /// Whether the disk loses more than unsynced writes.
    #[must_use]
    pub const fn harms(self) -> bool {
        matches!(self, Self::Older | Self::Wiped)
    }
}

/// The point at which a process crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "after", rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs, reason = "each variant's sentence names its arguments")]
pub enum CrashPoint {
    /// After `count` more effects.
    Effects { count: u32 },
    /// After the next write, before its sync.
    Write,
    /// After the next sync, before the node is notified.
    Sync,
    /// After the node was notified of a sync and `effects` effects of that step were carried out.
    Persisted { effects: u32 },
    /// After `count` more changes of the disk, within a write or sync.
    DiskChanges { count: u32 },
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Seat(seat) => seat.fmt(f),
            Self::Leader => f.write_str("leader"),
            Self::Follower => f.write_str("follower"),
        }
    }
}

impl TryFrom<String> for Target {
    type Error = crate::seat::InvalidSeat;

    fn try_from(text: String) -> Result<Self, crate::seat::InvalidSeat> {
        match text.as_str() {
            "leader" => Ok(Self::Leader),
            "follower" => Ok(Self::Follower),
            seat => Seat::from_str(seat).map(Self::Seat),
        }
    }
}

impl From<Target> for String {
    fn from(target: Target) -> Self {
        target.to_string()
    }
}
