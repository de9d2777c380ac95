//! [`Ask`]: the client requests of a plan, and how they are drawn.

use std::ops::Range;

use quorate_core::Rng;
use serde::{Deserialize, Serialize};

use crate::plan::{Plan, PlannedOperation, Target};
use crate::seat::Seat;
use crate::swarm::Swarm;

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
