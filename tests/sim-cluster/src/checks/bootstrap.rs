//! E12: the bootstrap creates only one cluster, and all nodes know the same first members.

use quorate_core::ClusterId;
use quorate_sim_engine::{Seat, SeatSet, Violation};

/// The first cluster that any node reported.
#[derive(Debug)]
pub(super) struct BootstrapCheck {
    first: Option<(Seat, ClusterId)>,
    /// Its first members, and the node that reported them.
    founders: Option<(Seat, SeatSet)>,
    /// All nodes.
    all: SeatSet,
}

impl BootstrapCheck {
    pub(super) const fn new(nodes: usize) -> Self {
        Self { first: None, founders: None, all: SeatSet::first(nodes as u8) }
    }

    /// `seat` belongs to `cluster`, or heard that it exists. `members` are its first members, if
    /// the node knows them.
    pub(super) fn bootstrapped(
        &mut self,
        seat: Seat,
        cluster: ClusterId,
        members: Option<SeatSet>,
    ) -> Result<(), Violation> {
        let (witness, first) = *self.first.get_or_insert((seat, cluster));
        if first != cluster {
            let message =
                format!("two clusters: {witness} belongs to {first}, and {seat} to {cluster}");
            return Err(Violation::new("E12", message));
        }
        let Some(members) = members else { return Ok(()) };
        let (witness, ours) = *self.founders.get_or_insert((seat, members));
        if members != ours {
            let message =
                format!("{witness} has the first members {ours:?}, and {seat} has {members:?}");
            return Err(Violation::new("E12", message));
        }
        Ok(())
    }

    /// The first members of the cluster; all nodes before the bootstrap.
    pub(super) fn members(&self) -> SeatSet {
        self.founders.map_or(self.all, |(_, members)| members)
    }
}
