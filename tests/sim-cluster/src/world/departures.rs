//! When nodes ended, and which views must forget them before the end of the run.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_sim_engine::{Seat, SeatSet};

use crate::node::program::NodeProgram;
use crate::settings::Settings;

/// The last end of each node, and how long the others may remember it.
#[derive(Debug)]
pub(crate) struct Departures {
    /// `None` if some clocks stop or jump.
    remembered_for: Option<Duration>,
    ended: BTreeMap<Seat, u64>,
    /// The latest end of the run.
    run_ends: u64,
}

/// Time until all nodes notice the end, and for clocks that differ in speed.
const NOTICED_WITHIN: Duration = Duration::from_secs(10);

impl Departures {
    pub(crate) fn new(settings: &Settings, run_ends: u64) -> Self {
        let horizon = settings.membership.tombstone_horizon;
        let remembered_for = settings.is_steady.then(|| horizon * 5 / 4 + NOTICED_WITHIN);
        Self { remembered_for, ended: BTreeMap::new(), run_ends }
    }

    pub(crate) fn ended(&mut self, seat: Seat, now: u64) {
        self.ended.insert(seat, now);
    }

    /// The nodes of `gone` that `program` still remembers, but must forget before the run ends. The run
    /// waits for that.
    pub(crate) fn remembered(&self, program: &NodeProgram, gone: SeatSet) -> SeatSet {
        let Some(limit) = self.remembered_for else { return SeatSet::NONE };
        let must_be_forgotten = |seat: &Seat| {
            let left = self.ended.get(seat).map(|at| self.run_ends.saturating_sub(*at));
            left.is_some_and(|left| Duration::from_nanos(left) > limit)
        };
        let is_known =
            |seat: &Seat| program.machine.membership().member(program.id_of(*seat)).is_some();
        gone.iter().filter(|seat| must_be_forgotten(seat) && is_known(seat)).collect()
    }
}
