//! Bounded model checking of quorate's Raft implementation: explores every reachable state of a small cluster.
//!
//! The models run the production code rather than a separate specification. In the election model, each node is a
//! [`Voter`](quorate_election::Voter). In the replication model, it is a [`Consensus`](quorate_replication::Consensus)
//! of a voter and a log, as in `NodeMachine`. This crate tests quorate itself, with `cargo xtask sim exhaust`.
//! To model check a protocol of your own, use `quorate_sim::exhaust`.
//!
//! # Example
//!
//! ```
//! use quorate_sim_models::{Bounds, Scope, exhaust};
//!
//! fn main() {
//!     let bounds = Bounds { terms: 1, ..Bounds::small(Scope::Election) };
//!     let report = exhaust(Scope::Election, bounds, |_| ());
//!     assert!(report.found.complete, "{report}");
//! }
//! ```
//!
//! # What is explored
//!
//! The environment is as hostile as the bounds allow:
//!
//! - **Messages** arrive in any order, late, twice or never ([`Delivery`]). Identical messages in flight between two
//!   nodes count as one.
//! - **Disks** sync records in order, after any delay. A crash keeps any prefix of the unsynced records.
//! - **Crashes** happen between two steps, and between any two effects of a step.
//! - **Clocks** on different nodes are independent ([`Pace`]).
//! - **Reads** are forwarded by every node in every state, and arrive at any later time.
//!
//! States that differ only in the names of the nodes are explored once (symmetry reduction).
//!
//! # Out of scope
//!
//! The models don't cover anything beyond the [`Bounds`], nor snapshots, probed reads, configuration changes, or several
//! inputs before one flush of the log. The replication model also leaves out crashes during an election, and candidates
//! that request votes from more than one voter. A randomised timeout takes one value instead of all possible ones,
//! which makes no difference with [`Pace::Leaps`].

mod bounds;
mod election;
mod election_node;
mod in_flight;
mod names;
mod node_step;
mod replication;
mod replication_node;
mod symmetry;

use std::fmt;

use quorate_sim_engine::exhaust::{Counts, Exploration, explore};

use self::bounds::{NODES_MAX, TERMS_MAX};
use self::election::Election;
use self::replication::Replication;

pub use bounds::{Bounds, Delivery, Pace, Scope};

/// The result of [`exhaust`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExhaustReport {
    /// The explored part of the protocols.
    pub scope: Scope,
    /// The bounds.
    pub bounds: Bounds,
    /// The number of states, and the violation if there was one.
    pub found: Exploration,
}

impl fmt::Display for ExhaustReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.scope {
            Scope::Election => "election",
            Scope::Replication => "replication",
        };
        write!(f, "{name} ({}): {}", self.bounds, self.found)
    }
}

/// Explores every state of `scope` within `bounds`. Calls `progress` once per depth.
///
/// # Panics
///
/// Panics if `bounds` has no nodes, or more than 5 nodes or terms.
pub fn exhaust(scope: Scope, bounds: Bounds, progress: impl FnMut(&Counts)) -> ExhaustReport {
    let fits = (1..=NODES_MAX).contains(&usize::from(bounds.nodes))
        && usize::from(bounds.terms) < TERMS_MAX;
    assert!(fits, "the bounds exceed 5 nodes or 5 terms, or have no node: {bounds}");
    let found = match scope {
        Scope::Election => explore(&mut Election::new(bounds), bounds.limits, progress),
        Scope::Replication => explore(&mut Replication::new(bounds), bounds.limits, progress),
    };
    ExhaustReport { scope, bounds, found }
}
