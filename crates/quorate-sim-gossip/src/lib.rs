//! Membership at scale: simulates thousands of gossiping nodes in one thread, from one seed.
//!
//! The general engine (`quorate-sim-engine`) runs complete nodes and is too slow for thousands of
//! them. A [`MembershipSim`] runs only the membership protocol, with its real packet format.
//! Packets can be late, lost, duplicated or replayed; nodes can crash, stall, move or be
//! partitioned. The simulation counts wrong beliefs continuously, so the question "does every node
//! know?" is cheap.
//!
//! Other protocols can run in the same network if they implement [`Gossiper`]; a benchmark compares
//! them with [`Member`], quorate's membership protocol.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-sim-gossip = { path = "../quorate/crates/quorate-sim-gossip" }
//! ```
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
mod bounds;
mod checks;
mod control;
mod deprecated;
mod events;
mod gossiper;
mod links;
mod member;
mod scenarios;
mod seat;
mod sim;
mod tally;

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
