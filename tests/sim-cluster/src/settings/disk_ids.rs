//! The disk id of each seat. An empty disk gets a new id; an older copy keeps the id of the
//! original.

use std::cell::RefCell;

use quorate_core::DiskId;
use quorate_sim_engine::Seat;

/// The disk of every seat. All nodes of a run share it, in place of the ids in handshakes.
#[derive(Debug, Clone)]
pub(crate) struct DiskIds(RefCell<Vec<SeatDisk>>);

#[derive(Debug, Clone)]
struct SeatDisk {
    /// The id stored on it.
    name: DiskId,
    /// How often the seat got an empty disk.
    replaced: u64,
    /// Whether it is an older copy with the id of the original.
    is_copy: bool,
}

impl DiskIds {
    pub(crate) fn new(nodes: u8) -> Self {
        let first = |seat| SeatDisk { name: Self::first(Seat(seat)), replaced: 0, is_copy: false };
        Self(RefCell::new((0..nodes).map(first).collect()))
    }

    /// The first disk id of a seat.
    pub(crate) fn first(seat: Seat) -> DiskId {
        disk_id(seat, 0)
    }

    /// The disk id that a seat reports.
    pub(crate) fn of(&self, seat: Seat) -> DiskId {
        self.0.borrow()[seat.index()].name
    }

    /// The disk id that a seat reports; for an older copy an id that no member has.
    pub(crate) fn genuine(&self, seat: Seat) -> DiskId {
        let disk = &self.0.borrow()[seat.index()];
        if disk.is_copy { DiskId(u64::MAX) } else { disk.name }
    }

    /// Whether the disk of a seat is an older copy.
    pub(crate) fn is_copy(&self, seat: Seat) -> bool {
        self.0.borrow()[seat.index()].is_copy
    }

    /// Replaces the disk of a seat by an older copy. Returns the id of the lost original.
    pub(crate) fn replace_by_copy(&self, seat: Seat) -> DiskId {
        let disk = &mut self.0.borrow_mut()[seat.index()];
        disk.is_copy = true;
        disk.name
    }

    /// Treats the older copy as the original, because it lacks nothing that counts.
    pub(crate) fn trust(&self, seat: Seat) {
        self.0.borrow_mut()[seat.index()].is_copy = false;
    }

    /// Gives a seat an empty disk. Returns the id of the lost one.
    pub(crate) fn replace(&self, seat: Seat) -> DiskId {
        let disk = &mut self.0.borrow_mut()[seat.index()];
        disk.replaced += 1;
        disk.is_copy = false;
        std::mem::replace(&mut disk.name, disk_id(seat, disk.replaced))
    }

    /// A node starts on a disk that stores the id `name`, or none yet. Returns the current disk id.
    pub(crate) fn start(&self, seat: Seat, name: Option<DiskId>) -> DiskId {
        match name {
            // A copy from before the first start is an empty disk.
            None if self.is_copy(seat) => {
                self.replace(seat);
            }
            Some(name) if name != self.of(seat) => {
                let disk = &mut self.0.borrow_mut()[seat.index()];
                disk.name = name;
                disk.is_copy = false;
            }
            Some(_) | None => {}
        }
        self.of(seat)
    }
}

fn disk_id(seat: Seat, replaced: u64) -> DiskId {
    DiskId((replaced << 8) + u64::from(seat.0) + 1)
}
