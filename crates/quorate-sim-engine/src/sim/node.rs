//! A simulated node: its process, disk and clock.

use std::collections::VecDeque;

use quorate_core::Instant;
use quorate_storage::{DiskImage, SimDisk};

use crate::clock::LocalClock;
use crate::event_queue::Event;
use crate::plan::{CrashPoint, DiskLoss};

/// A node of the run.
#[derive(Debug)]
pub(super) struct Node<P> {
    /// The process; `None` while it is down.
    pub(super) program: Option<P>,
    /// How many processes have started on this node.
    pub(super) life: u32,
    pub(super) disk: SimDisk,
    /// The node's own disk, while `disk` is one that its process has mounted.
    pub(super) own_disk: Option<SimDisk>,
    pub(super) stage: DiskStage,
    /// Whether records wait to be written.
    pub(super) disk_wanted: bool,
    pub(super) stalled_until: u64,
    pub(super) clock: LocalClock,
    /// When the next valid wake event occurs; `u64::MAX` if there is none.
    pub(super) wake_at: u64,
    /// The deadline of that wake event, on the node's clock.
    pub(super) wake_for: Instant,
    /// The deadline that the program returned last.
    pub(super) due: Option<Instant>,
    /// The end of the pause; zero if the process is not paused.
    pub(super) paused_until: u64,
    /// Events that arrived while the process was paused or starved.
    pub(super) backlog: VecDeque<Event>,
    pub(super) pending_crash: Option<PendingCrash>,
    /// The time that each step of a slow process takes.
    pub(super) cost: u64,
    /// The inputs that a starved process does not handle.
    pub(super) starved_of: Option<Starved>,
    /// Whether the first disk read of the next start fails.
    pub(super) fails_reading: bool,
    /// A copy of the disk at the start of the current process, if a fault may restore one.
    pub(super) image: Option<DiskImage>,
    /// Down for the rest of the run, unless the world orders a start.
    pub(super) is_gone: bool,
}

/// A crash planned for a certain point of the process's work.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingCrash {
    pub(super) point: CrashPoint,
    pub(super) disk: DiskLoss,
    pub(super) down: u64,
}

/// The inputs that a starved process does not handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Starved {
    /// It handles no timers.
    Timers,
    /// It handles only timers.
    Messages,
}

/// The next stage of the disk's work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DiskStage {
    Idle,
    Write,
    Sync,
    Notify,
}

impl<P> Node<P> {
    pub(super) fn new() -> Self {
        Self {
            program: None,
            life: 0,
            disk: SimDisk::new(),
            own_disk: None,
            stage: DiskStage::Idle,
            disk_wanted: false,
            stalled_until: 0,
            clock: LocalClock::new(),
            wake_at: u64::MAX,
            wake_for: Instant::FAR,
            due: None,
            paused_until: 0,
            backlog: VecDeque::new(),
            pending_crash: None,
            cost: 0,
            starved_of: None,
            fails_reading: false,
            image: None,
            is_gone: false,
        }
    }

    pub(super) const fn is_paused(&self) -> bool {
        self.paused_until > 0
    }
}
