//! Runs several releases in one cluster: which node runs which release, and when it is upgraded.
//!
//! There are two older releases: one reads only format 2, the other one formats 2 and 3. The current code
//! simulates them: see [`quorate_core::newest_format`].

use std::cell::{Cell, RefCell};
use std::fmt;

use quorate_core::{Rng, newest_format, simulate_newest_format};
use quorate_kv::Request;
use quorate_machine::PeerMessage;
use quorate_replication::Message;
use quorate_sim_engine::{BootRefused, Fault, PlannedFault, Seat, Target};

/// The newest format of today's release.
const TODAY: u32 = 4;

/// The releases of a node. A release is named by the newest format that it reads.
#[derive(Debug, Clone, Copy)]
struct SeatReleases {
    /// The release that the current process runs.
    runs: u32,
    /// The installed release, which the next process runs.
    next: u32,
    /// The older release of this node.
    older: u32,
    /// The newest release that the node has run so far.
    newest: u32,
}

/// The release of each node.
#[derive(Debug, Clone)]
pub(crate) struct Releases {
    seats: RefCell<Vec<SeatReleases>>,
    has_refused: Cell<bool>,
}

impl Releases {
    /// All nodes run today's release.
    pub(crate) fn new(nodes: usize) -> Self {
        let releases = SeatReleases { runs: TODAY, next: TODAY, older: 2, newest: 2 };
        Self { seats: RefCell::new(vec![releases; nodes]), has_refused: Cell::new(false) }
    }

    /// All nodes start with an older release, half of them with each.
    pub(crate) fn begin_older(&self, seed: u64) {
        let mut rng = Rng::stream(seed, "older releases");
        for seat in self.seats.borrow_mut().iter_mut() {
            seat.older = if rng.chance(500_000) { 2 } else { 3 };
            seat.next = seat.older;
        }
    }

    /// Installs the older release of `seat` or today's release, for its next process.
    pub(crate) fn install(&self, seat: Seat, older: bool) {
        let seat = &mut self.seats.borrow_mut()[seat.index()];
        seat.next = if older { seat.older } else { TODAY };
    }

    /// Upgrades all nodes at once, without a restart.
    pub(crate) fn upgrade_all(&self) {
        for seat in self.seats.borrow_mut().iter_mut() {
            seat.runs = TODAY;
            seat.next = TODAY;
            seat.newest = TODAY;
        }
    }

    /// The older release cannot read the data of `seat`, so an operator installs today's.
    pub(crate) fn refuse(&self, seat: Seat, why: &impl fmt::Display) -> BootRefused {
        self.install(seat, false);
        self.has_refused.set(true);
        BootRefused::Later(why.to_string())
    }

    /// Whether an older release refused to start since the last call.
    pub(crate) fn has_refused(&self) -> bool {
        self.has_refused.take()
    }

    /// A process starts on `seat`.
    pub(crate) fn start(&self, seat: Seat) {
        let seat = &mut self.seats.borrow_mut()[seat.index()];
        seat.runs = seat.next;
        seat.newest = seat.newest.max(seat.runs);
    }

    /// Whether the process on `seat` runs an older release.
    pub(crate) fn is_older(&self, seat: Seat) -> bool {
        self.seats.borrow()[seat.index()].runs < TODAY
    }

    /// Whether `seat` can have shown that it reads `format`.
    pub(crate) fn has_read(&self, seat: Seat, format: u32) -> bool {
        self.seats.borrow()[seat.index()].newest >= format
    }

    /// Makes the code behave like the release of `seat` until the guard is dropped.
    pub(crate) fn simulate(&self, seat: Seat) -> ReleaseGuard {
        let runs = self.seats.borrow()[seat.index()].runs;
        ReleaseGuard { before: simulate_newest_format(runs) }
    }
}

/// While this guard lives, the code on this thread behaves like one release.
#[must_use]
pub(crate) struct ReleaseGuard {
    before: u32,
}

impl Drop for ReleaseGuard {
    fn drop(&mut self) {
        simulate_newest_format(self.before);
    }
}

/// Whether the release of the current node can decode `message`.
pub(crate) fn can_decode(message: &PeerMessage) -> bool {
    match message {
        PeerMessage::Replication(Message::Append { entries, .. }) => {
            let formats = entries.iter().filter_map(|entry| entry.payload.begins_format());
            formats.max() <= Some(newest_format())
        }
        PeerMessage::Forward { request: Request::Write { command, .. }, .. } => {
            command.op.format() <= newest_format()
        }
        _ => true,
    }
}

/// Upgrades all nodes one by one in the first half of the run. In some plans a node later gets the
/// older release again, before or after the cluster has begun a format.
pub(crate) fn draw(seed: u64, nodes: u8, calm_at: u64) -> Vec<PlannedFault> {
    let mut rng = Rng::stream(seed, "upgrades");
    let mut seats: Vec<Seat> = (0..nodes).map(Seat).collect();
    rng.shuffle(&mut seats);
    let gap = calm_at / 4 / u64::from(nodes);
    let mut at = rng.below(calm_at / 4);
    let mut planned = Vec::new();
    let mut install = |at, seat, older, down| {
        let fault = Fault::Release { target: Target::Seat(seat), older, down };
        planned.push(PlannedFault { at, fault });
    };
    for seat in seats {
        install(at, seat, false, rng.below(gap));
        if rng.chance(200_000) {
            install(rng.between(at, calm_at), seat, true, rng.below(gap));
        }
        at += gap;
    }
    planned
}
