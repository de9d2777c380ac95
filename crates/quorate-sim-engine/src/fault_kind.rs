//! [`FaultKind`]: the kinds of faults and their ids in plans and reports.

use serde::{Deserialize, Serialize};

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident $id:literal $name:literal,)*) => {
        /// A kind of fault.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum FaultKind {
            $($(#[$doc])* #[serde(rename = $id)] $kind,)*
        }

        impl FaultKind {
            /// All kinds, in the order of their ids.
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            /// The id in plans and reports, such as `N1`.
            #[must_use]
            pub const fn id(self) -> &'static str {
                match self { $(Self::$kind => $id),* }
            }

            /// A short description.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$kind => $name),* }
            }
        }
    };
}

kinds! {
    /// Messages are lost.
    Loss "N1" "loss",
    /// Messages take longer.
    Delay "N2" "delay",
    /// Messages arrive out of order.
    Reorder "N3" "reorder",
    /// Messages arrive more than once, also much later.
    Copies "N4" "duplicates and replays",
    /// Nodes cannot reach one another.
    Partition "N5" "partition",
    /// Messages to or from a node are held back.
    Clog "N6" "clog and swizzle-clog",
    /// A link is slow for the rest of the run.
    SlowLink "N7" "slow link",
    /// Messages are corrupted or truncated, or reach the wrong node or cluster.
    Corrupt "N8" "corrupted and misdelivered",
    /// A queue is full.
    Overflow "N9" "queue overflow",
    /// Streams break, or only one end notices (half-open).
    Reset "N10" "stream reset, half-open",
    /// A node restarts at another address, perhaps the former address of another node.
    Move "N11" "stale and reused addresses",
    /// A process crashes between two events.
    Crash "P1" "crash",
    /// A process crashes between two effects of one step.
    CrashAtPoint "P2" "crash between effects",
    /// A process pauses and resumes with its memory intact.
    Pause "P3" "pause",
    /// A process is slow.
    Busy "P4" "slow process",
    /// A process handles only its timers, or only its messages.
    Starve "P5" "starvation",
    /// A process restarts on its disk, on an older copy of the disk, or on an empty disk.
    Restart "P6" "restart",
    /// All processes crash, at once or one after the other.
    CrashAll "P7" "all at once and rolling",
    /// Two processes run with the same node id.
    Twin "P8" "two processes, one id",
    /// A crash loses unsynced writes.
    Unsynced "D1" "unsynced writes lost",
    /// A crash leaves a write incomplete.
    Torn "D2" "torn write",
    /// Bits on the disk flip.
    BitRot "D3" "bit rot",
    /// A write lands at the wrong offset.
    Misdirect "D4" "misdirected write",
    /// An fsync reports success without syncing.
    SyncLies "D5" "lying fsync",
    /// An fsync fails.
    SyncFails "D6" "fsync error",
    /// A read or a write fails.
    IoFails "D7" "input or output error",
    /// The disk is full for a while.
    Full "D8" "disk full",
    /// The disk hangs.
    Stall "D9" "disk stall",
    /// A crash loses a new file name, or syncing the directory fails.
    Names "D10" "rename not durable",
    /// A clock shows the wrong time.
    Skew "C1" "clock skew",
    /// A clock is too fast or too slow.
    Drift "C2" "clock drift",
    /// A clock jumps forward.
    Jump "C3" "clock jump",
    /// A clock freezes, or alternates between freezing and jumping.
    Freeze "C4" "frozen or strobing clock",
    /// A process is suspended, with or without its clock.
    Suspend "C5" "suspend",
    /// Members are added, removed or replaced.
    Members "O1" "membership change",
    /// The configuration of a running node changes.
    Reconfigure "O2" "live configuration",
    /// Nodes of two releases run together.
    Versions "O3" "mixed versions",
    /// An operator transfers leadership, or drains the leader and brings it back.
    Transfer "O4" "manual failover",
    /// A failover is forced.
    Force "O5" "forced failover",
    /// Many requests at once, for one key or with large values.
    Burst "B1" "bursts, hot key, large values",
    /// Clients retry, crash or stall.
    Clients "B2" "clients retry, crash or stall",
    /// The applied state of a replica diverges in memory. Last, so that the random draws of the
    /// other kinds stay the same.
    MemoryCorruption "P9" "state diverged in memory",
}

impl FaultKind {
    /// What the simulator lacks to inject this kind of fault. Reports print `n/a` for such a kind.
    #[must_use]
    pub const fn awaits(self) -> Option<&'static str> {
        Some(match self {
            Self::Twin => "two processes on one simulated machine",
            Self::Reconfigure => "live configuration",
            Self::Versions => "the code of another release",
            Self::Force => "failover in the cluster simulator",
            _ => return None,
        })
    }

    /// The kinds that can be injected.
    pub fn supported() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|kind| kind.awaits().is_none())
    }
}

const COUNT: usize = FaultKind::ALL.len();

/// A counter for each kind of fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultCounts([u64; COUNT]);

impl FaultCounts {
    /// All counters are zero.
    #[must_use]
    pub const fn new() -> Self {
        Self([0; COUNT])
    }

    /// How often `kind` was injected.
    #[must_use]
    pub const fn of(&self, kind: FaultKind) -> u64 {
        self.0[kind as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (sum, count) in self.0.iter_mut().zip(other.0) {
            *sum += count;
        }
    }

    pub(crate) const fn count(&mut self, kind: FaultKind) {
        self.0[kind as usize] += 1;
    }
}

impl Default for FaultCounts {
    fn default() -> Self {
        Self::new()
    }
}

/// A set of fault kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FaultSet(u64);

impl FaultSet {
    /// Every kind.
    pub const ALL: Self = Self((1 << COUNT) - 1);
    /// No kind.
    pub const NONE: Self = Self(0);

    /// Only `kind`.
    #[must_use]
    pub const fn only(kind: FaultKind) -> Self {
        Self(1 << kind as u64)
    }

    /// Whether the set contains `kind`.
    #[must_use]
    pub const fn contains(self, kind: FaultKind) -> bool {
        self.0 & Self::only(kind).0 != 0
    }

    /// The kinds in either set.
    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The kinds in this set but not in `other`.
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// The kinds in order.
    pub fn iter(self) -> impl Iterator<Item = FaultKind> {
        FaultKind::ALL.iter().copied().filter(move |kind| self.contains(*kind))
    }
}
