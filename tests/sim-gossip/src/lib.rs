//! Deterministic simulation of gossip membership with thousands of nodes, on one thread and from one seed.
//!
//! The general engine, `quorate-sim-engine`, runs complete nodes and is too slow at that scale. A [`MembershipSim`]
//! runs only the membership protocol, with its real packet format. Packets can be delayed, lost, duplicated or
//! replayed, and nodes can crash, stall, change address or be partitioned. The simulation keeps a running count of
//! wrong beliefs about members, so it is cheap to check whether all views have converged.
//!
//! [`Member`] is quorate's SWIM implementation. Implement [`Gossiper`] to run another protocol on the same network, as
//! the benchmarks do for comparison. `cargo xtask sim --members 1000` runs its scenarios.
//!
//! # Example
//!
//! ```
//! use std::time::Duration;
//! use quorate_sim_gossip::{InvariantViolation, Links, Member, Members, MembershipSim};
//!
//! fn main() -> Result<(), InvariantViolation> {
//!     let mut sim: MembershipSim<Member> = MembershipSim::new(7, Members::default(), Links::LAN);
//!     sim.warm_start(20);
//!     sim.run_for(Duration::from_secs(1))?;
//!     sim.watch(3);
//!     sim.crash(3);
//!     let informed = sim.run_while(Duration::from_secs(10), |sim| sim.wrong_beliefs() > 0)?;
//!     assert!(informed, "all know that 3 is gone");
//!     Ok(())
//! }
//! ```

mod beliefs;
mod checks;
mod control;
mod event_queue;
mod gossiper;
mod links;
mod member;
mod scenarios;
mod seat;
mod sim;
mod tally;
mod time_limits;

pub use beliefs::BeliefChange;
pub use checks::{CheckedInvariants, InvariantViolation};
pub use gossiper::{
    Belief, Gossiper, Incoming, MemberRecord, NodeStart, StepOutput, Transport, address_of,
    number_of,
};
pub use links::Links;
pub use member::{Member, Members};
pub use scenarios::{Figures, Scenario, Size};
pub use seat::Stall;
pub use sim::MembershipSim;
pub use tally::Tally;
