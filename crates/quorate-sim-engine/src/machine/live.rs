//! [`LiveNodes`]: the input of invariant checks, and the client requests of a plan.

use std::ops::Range;

use bytes::Bytes;
use quorate_core::Rng;
use serde::{Deserialize, Serialize};

use crate::plan::{Plan, PlannedOperation, Target};
use crate::seat::{Seat, SeatSet};
use crate::swarm::Swarm;

/// The running nodes and the latest client answers, after a step of one node.
#[derive(Debug)]
pub struct LiveNodes<'a, M> {
    pub(super) machines: &'a [Option<M>],
    pub(super) among: SeatSet,
    pub(super) stepped: Option<Seat>,
    pub(super) time: u64,
    pub(super) answers: &'a [ClientAnswer],
}

impl<'a, M> LiveNodes<'a, M> {
    /// The machines with their seats.
    pub fn iter(&self) -> impl Iterator<Item = (Seat, &'a M)> + use<'a, M> {
        let among = self.among;
        let seats = (0..).map(Seat).zip(self.machines);
        seats.filter_map(move |(seat, machine)| {
            among.contains(seat).then_some(seat).zip(machine.as_ref())
        })
    }

    /// The machine on `seat`, if it runs.
    #[must_use]
    pub fn get(&self, seat: Seat) -> Option<&'a M> {
        self.iter().find(|(known, _)| *known == seat).map(|(_, machine)| machine)
    }

    /// The node that took the step; `None` in the calm phase.
    #[must_use]
    pub const fn stepped(&self) -> Option<Seat> {
        self.stepped
    }

    /// Simulated time in nanoseconds since the start of the run.
    #[must_use]
    pub const fn time(&self) -> u64 {
        self.time
    }

    /// The client answers since the previous step of any node.
    #[must_use]
    pub const fn answers(&self) -> &'a [ClientAnswer] {
        self.answers
    }
}

/// An answer that reached its client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientAnswer {
    /// The node that was asked.
    pub seat: Seat,
    /// The request.
    pub number: u32,
    /// The answer.
    pub answer: Bytes,
    /// When the request was sent, in nanoseconds of simulated time.
    pub asked_at: u64,
    /// When the answer arrived, in nanoseconds of simulated time.
    pub at: u64,
}

/// A client request: the operation of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    /// The node to ask. Without a leader, [`Target::Leader`] means any node.
    pub whom: Target,
    /// The request: see [`super::MachineEvent::Asked`].
    pub number: u32,
}

/// The plan of `seed` with a client request about every 20 ms. Half of the requests go to the
/// leader, half to a random node. Each asks for a random number below 1,000.
#[must_use]
pub fn plan(swarm: &Swarm, seed: u64) -> Plan<Ask> {
    let mut plan = swarm.plan(seed);
    let mut rng = Rng::stream(seed, "asks");
    let mut at = rng.below(GAP);
    while at < plan.calm_at {
        let seat = Target::Seat(Seat(rng.below(plan.nodes.into()) as u8));
        let whom = if rng.chance(500_000) { Target::Leader } else { seat };
        let operation = Ask { whom, number: rng.below(1_000) as u32 };
        plan.operations.push(PlannedOperation { at, operation });
        at += 1 + rng.below(2 * GAP);
    }
    plan
}

/// The plans of `seeds`, as [`plan`] draws them.
pub fn plans(swarm: &Swarm, seeds: Range<u64>) -> impl Iterator<Item = Plan<Ask>> + '_ {
    seeds.map(|seed| plan(swarm, seed))
}

/// The mean time between two client requests.
const GAP: u64 = 20_000_000;
