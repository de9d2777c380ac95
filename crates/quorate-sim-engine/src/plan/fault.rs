//! [`Fault`]: the faults that a plan can inject, with their arguments.

use serde::{Deserialize, Serialize};

use super::nanos::nanos;
use super::{CrashPoint, Direction, DiskLoss, Latency, PartitionShape, Target};
use crate::fault_kind::FaultKind;
use crate::seat::SeatSet;

/// A fault with its arguments. Probabilities are in millionths, times in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fault", deny_unknown_fields)]
#[allow(missing_docs, reason = "each variant's sentence names its arguments")]
pub enum Fault {
    /// Messages from `from` to `to` are lost.
    #[serde(rename = "N1", alias = "loss")]
    Loss {
        from: SeatSet,
        to: SeatSet,
        chance: u32,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// Messages from `from` to `to` have this latency.
    #[serde(rename = "N2")]
    Delay {
        from: SeatSet,
        to: SeatSet,
        latency: Latency,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// Messages are delayed by up to `by`, so that later messages overtake them.
    #[serde(rename = "N3")]
    Reorder {
        chance: u32,
        #[serde(deserialize_with = "nanos")]
        by: u64,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// Messages arrive again, up to `by` later. Messages with at-most-once delivery are not
    /// duplicated.
    #[serde(rename = "N4")]
    Copies {
        chance: u32,
        #[serde(deserialize_with = "nanos")]
        by: u64,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// Nodes cannot reach each other. With `hold`, messages sent during the partition arrive after
    /// it.
    #[serde(rename = "N5", alias = "partition")]
    Partition {
        shape: PartitionShape,
        #[serde(default)]
        way: Direction,
        #[serde(default)]
        hold: bool,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// All messages to or from the target are held back until the end. No stream breaks.
    #[serde(rename = "N6")]
    Clog {
        target: Target,
        #[serde(default)]
        way: Direction,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// Messages from `from` to `to` have this latency for the rest of the run.
    #[serde(rename = "N7")]
    SlowLink { from: SeatSet, to: SeatSet, latency: Latency },
    /// Messages are corrupted.
    #[serde(rename = "N8")]
    Corrupt {
        chance: u32,
        harm: Corruption,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// Each link from `from` to `to` has room for `room` messages in flight and drops the others.
    #[serde(rename = "N9")]
    Overflow {
        from: SeatSet,
        to: SeatSet,
        room: u32,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// The streams to and from `target` break. With `half`, only the receivers notice; the senders
    /// go on until a timeout.
    #[serde(rename = "N10")]
    Reset {
        target: Target,
        #[serde(default, skip_serializing_if = "is_false")]
        half: bool,
    },
    /// The process crashes and restarts at another address.
    #[serde(rename = "N11")]
    Move {
        target: Target,
        #[serde(deserialize_with = "nanos")]
        down: u64,
    },
    /// The process crashes.
    #[serde(rename = "P1", alias = "crash")]
    Crash {
        target: Target,
        #[serde(default)]
        disk: DiskLoss,
        #[serde(deserialize_with = "nanos")]
        down: u64,
    },
    /// The process crashes at a chosen point of its next work.
    #[serde(rename = "P2")]
    CrashAtPoint {
        target: Target,
        point: CrashPoint,
        #[serde(default)]
        disk: DiskLoss,
        #[serde(deserialize_with = "nanos")]
        down: u64,
    },
    /// The process is paused.
    #[serde(rename = "P3", alias = "pause")]
    Pause {
        target: Target,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// Each step of the process takes `cost`.
    #[serde(rename = "P4")]
    Busy {
        target: Target,
        #[serde(deserialize_with = "nanos")]
        cost: u64,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// The process handles only its timers, or with `timers` everything except its timers.
    #[serde(rename = "P5")]
    Starve {
        target: Target,
        timers: bool,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// The process is asked to shut down, is stopped 200 ms later, and restarts.
    #[serde(rename = "P6", alias = "restart")]
    Restart {
        target: Target,
        #[serde(deserialize_with = "nanos")]
        down: u64,
    },
    /// All processes crash, one every `gap`.
    #[serde(rename = "P7")]
    CrashAll {
        #[serde(deserialize_with = "nanos")]
        gap: u64,
        #[serde(default)]
        disk: DiskLoss,
        #[serde(deserialize_with = "nanos")]
        down: u64,
    },
    /// `bits` random bits on the disk flip.
    #[serde(rename = "D3")]
    BitRot { target: Target, bits: u32 },
    /// The next write lands at offset `to` of its file.
    #[serde(rename = "D4")]
    Misdirect { target: Target, to: u64 },
    /// The next fsync reports success without syncing.
    #[serde(rename = "D5")]
    SyncLies { target: Target },
    /// The next fsync fails.
    #[serde(rename = "D6")]
    SyncFails { target: Target },
    /// The next write, or (`reading`) the next read, fails.
    #[serde(rename = "D7")]
    IoFails { target: Target, reading: bool },
    /// The disk has room for only `room` more bytes.
    #[serde(rename = "D8")]
    Full {
        target: Target,
        room: u64,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// The disk hangs: no write or sync finishes.
    #[serde(rename = "D9", alias = "stall")]
    Stall {
        target: Target,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// The next fsync of the directory fails.
    #[serde(rename = "D10")]
    NamesFail { target: Target },
    /// The next command leaves a wrong state in memory, so that the replica diverges.
    #[serde(rename = "P9")]
    MemoryCorruption { target: Target },
    /// The clock is `by` ahead.
    #[serde(rename = "C1")]
    Skew {
        target: Target,
        #[serde(deserialize_with = "nanos")]
        by: u64,
    },
    /// The clock runs `millionths` too fast for the rest of the run.
    #[serde(rename = "C2")]
    Drift { target: Target, millionths: i32 },
    /// The clock jumps forward.
    #[serde(rename = "C3")]
    Jump {
        target: Target,
        #[serde(deserialize_with = "nanos")]
        by: u64,
    },
    /// The clock freezes. If `strobe` is not zero, the clock catches up each time that `strobe` has
    /// passed.
    #[serde(rename = "C4")]
    Freeze {
        target: Target,
        #[serde(deserialize_with = "nanos")]
        strobe: u64,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// The process is suspended. Its clock stops, too, unless the clock is `counted` during a
    /// suspend.
    #[serde(rename = "C5")]
    Suspend {
        target: Target,
        counted: bool,
        #[serde(deserialize_with = "nanos")]
        lasting: u64,
    },
    /// An operator changes the membership. The world carries out the change.
    #[serde(rename = "O1")]
    Members { act: MemberAct, target: Target },
}

/// A membership change by an operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberAct {
    /// A new node becomes a member.
    Add,
    /// One or two learners become voters.
    Promote,
    /// The target is removed.
    Remove,
    /// The target is replaced by a learner.
    Replace,
    /// The target gets another election priority.
    Prioritise,
    /// The target changes its kind: a voter or learner becomes a replica, a replica becomes a
    /// learner.
    Recast,
}

/// How a message is corrupted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Corruption {
    /// One bit flips.
    Flip,
    /// The message is truncated.
    Cut,
    /// The datagram reaches another node.
    Stray,
    /// The datagram appears to come from another cluster.
    Foreign,
}

/// The time for a clean shutdown: 200 ms.
pub const STOP_LASTING: u64 = 200_000_000;

impl Fault {
    /// The kind of this fault.
    #[must_use]
    pub const fn kind(&self) -> FaultKind {
        match self {
            Self::Loss { .. } => FaultKind::Loss,
            Self::Delay { .. } => FaultKind::Delay,
            Self::Reorder { .. } => FaultKind::Reorder,
            Self::Copies { .. } => FaultKind::Copies,
            Self::Partition { .. } => FaultKind::Partition,
            Self::Clog { .. } => FaultKind::Clog,
            Self::SlowLink { .. } => FaultKind::SlowLink,
            Self::Corrupt { .. } => FaultKind::Corrupt,
            Self::Overflow { .. } => FaultKind::Overflow,
            Self::Reset { .. } => FaultKind::Reset,
            Self::Move { .. } => FaultKind::Move,
            Self::Crash { .. } => FaultKind::Crash,
            Self::CrashAtPoint { .. } => FaultKind::CrashAtPoint,
            Self::Pause { .. } => FaultKind::Pause,
            Self::Busy { .. } => FaultKind::Busy,
            Self::Starve { .. } => FaultKind::Starve,
            Self::Restart { .. } => FaultKind::Restart,
            Self::CrashAll { .. } => FaultKind::CrashAll,
            Self::BitRot { .. } => FaultKind::BitRot,
            Self::Misdirect { .. } => FaultKind::Misdirect,
            Self::SyncLies { .. } => FaultKind::SyncLies,
            Self::SyncFails { .. } => FaultKind::SyncFails,
            Self::IoFails { .. } => FaultKind::IoFails,
            Self::Full { .. } => FaultKind::Full,
            Self::Stall { .. } => FaultKind::Stall,
            Self::NamesFail { .. } => FaultKind::Names,
            Self::MemoryCorruption { .. } => FaultKind::MemoryCorruption,
            Self::Skew { .. } => FaultKind::Skew,
            Self::Drift { .. } => FaultKind::Drift,
            Self::Jump { .. } => FaultKind::Jump,
            Self::Freeze { .. } => FaultKind::Freeze,
            Self::Suspend { .. } => FaultKind::Suspend,
            Self::Members { .. } => FaultKind::Members,
        }
    }

    /// How long the fault lasts: `u64::MAX` for the rest of the run, `None` for a momentary fault.
    #[must_use]
    pub const fn lasting(&self) -> Option<u64> {
        match self {
            Self::SlowLink { .. } => Some(u64::MAX),
            Self::Loss { lasting, .. }
            | Self::Delay { lasting, .. }
            | Self::Reorder { lasting, .. }
            | Self::Copies { lasting, .. }
            | Self::Partition { lasting, .. }
            | Self::Clog { lasting, .. }
            | Self::Corrupt { lasting, .. }
            | Self::Overflow { lasting, .. }
            | Self::Pause { lasting, .. }
            | Self::Busy { lasting, .. }
            | Self::Starve { lasting, .. }
            | Self::Full { lasting, .. }
            | Self::Stall { lasting, .. }
            | Self::Freeze { lasting, .. }
            | Self::Suspend { lasting, .. } => Some(*lasting),
            Self::Reset { .. }
            | Self::Move { .. }
            | Self::Crash { .. }
            | Self::CrashAtPoint { .. }
            | Self::Restart { .. }
            | Self::CrashAll { .. }
            | Self::BitRot { .. }
            | Self::Misdirect { .. }
            | Self::SyncLies { .. }
            | Self::SyncFails { .. }
            | Self::IoFails { .. }
            | Self::NamesFail { .. }
            | Self::MemoryCorruption { .. }
            | Self::Skew { .. }
            | Self::Drift { .. }
            | Self::Jump { .. }
            | Self::Members { .. } => None,
        }
    }

    /// The target, if the fault has a single one.
    #[must_use]
    pub const fn target(&self) -> Option<Target> {
        match self {
            Self::Clog { target, .. }
            | Self::Reset { target, .. }
            | Self::Move { target, .. }
            | Self::Crash { target, .. }
            | Self::CrashAtPoint { target, .. }
            | Self::Restart { target, .. }
            | Self::Pause { target, .. }
            | Self::Busy { target, .. }
            | Self::Starve { target, .. }
            | Self::BitRot { target, .. }
            | Self::Misdirect { target, .. }
            | Self::SyncLies { target }
            | Self::SyncFails { target }
            | Self::IoFails { target, .. }
            | Self::Full { target, .. }
            | Self::Stall { target, .. }
            | Self::NamesFail { target }
            | Self::MemoryCorruption { target }
            | Self::Skew { target, .. }
            | Self::Drift { target, .. }
            | Self::Jump { target, .. }
            | Self::Freeze { target, .. }
            | Self::Suspend { target, .. }
            | Self::Members { target, .. }
            | Self::Partition {
                shape: PartitionShape::One { target } | PartitionShape::Bridge { target, .. },
                ..
            } => Some(*target),
            Self::Loss { .. }
            | Self::Delay { .. }
            | Self::Reorder { .. }
            | Self::Copies { .. }
            | Self::Partition { .. }
            | Self::SlowLink { .. }
            | Self::Corrupt { .. }
            | Self::Overflow { .. }
            | Self::CrashAll { .. } => None,
        }
    }

    /// Whether a healthy cluster must tolerate the fault without declaring any node dead.
    pub(crate) const fn is_mild(&self) -> bool {
        match self {
            Self::Loss { chance, .. } => *chance <= 100_000,
            Self::Drift { .. } | Self::Members { .. } => true,
            _ => false,
        }
    }

    /// How long the fault and its direct effects last.
    pub(crate) const fn extent(&self, nodes: u8) -> u64 {
        match self {
            Self::Crash { down, .. }
            | Self::CrashAtPoint { down, .. }
            | Self::Move { down, .. } => *down,
            Self::Restart { down, .. } => down.saturating_add(STOP_LASTING),
            Self::CrashAll { gap, down, .. } => {
                gap.saturating_mul(nodes as u64).saturating_add(*down)
            }
            _ => match self.lasting() {
                Some(lasting) => lasting,
                None => 0,
            },
        }
    }

    /// Whether the fault restores an older copy of a disk.
    pub(crate) const fn restores_disk(&self) -> bool {
        match self {
            Self::Crash { disk, .. }
            | Self::CrashAtPoint { disk, .. }
            | Self::CrashAll { disk, .. } => {
                matches!(disk, DiskLoss::Older)
            }
            _ => false,
        }
    }

    /// Whether the disk may lose data that it had reported as durable. A diverged state in memory
    /// counts, too, because the next snapshot writes it to disk.
    #[must_use]
    pub const fn harms_disk(&self) -> bool {
        match self {
            Self::BitRot { .. }
            | Self::Misdirect { .. }
            | Self::SyncLies { .. }
            | Self::MemoryCorruption { .. } => true,
            Self::Crash { disk, .. }
            | Self::CrashAtPoint { disk, .. }
            | Self::CrashAll { disk, .. } => disk.harms(),
            _ => false,
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_false(flag: &bool) -> bool {
    !*flag
}
