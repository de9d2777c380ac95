//! [`EngineCommand`]: what a world can do to its nodes, apart from the faults of the plan.

use quorate_storage::SimDisk;

use crate::plan::DiskLoss;
use crate::seat::{Seat, SeatSet};

/// An action of the world, such as an orchestrator would take. Unlike the faults of a plan, commands also work in the calm
/// phase.
#[derive(Debug, Clone)]
pub enum EngineCommand {
    /// Starts a new process on the seat.
    Start(Seat),
    /// Ends the process on the seat, and starts no other until [`Start`](Self::Start). After any loss other than
    /// `Nothing` the machine is gone too, so its connections time out.
    Remove(Seat, DiskLoss),
    /// Ends the process on the seat, and starts it again after this many nanoseconds, or at once in the calm phase.
    Restart(Seat, u64),
    /// Partitions these seats from all others. This replaces the previous such command, so an empty set ends it.
    Partition(SeatSet),
    /// Makes a crash of the seat's current process hit this disk instead of the seat's own.
    Mount(Seat, SimDisk),
}
