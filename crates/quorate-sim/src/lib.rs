//! Deterministic simulation testing: runs your service or protocol on a simulated network, disk and clock, from one
//! seed, on one thread. A failure comes with a minimal plan of faults that reproduces it.
//!
//! | To test | use | with the feature |
//! |---|---|---|
//! | a service written for tokio, with its nodes | `service()` | `service` |
//! | a replicated state machine | `cluster::state_machine` | `cluster` |
//! | a sans-I/O protocol | [`machine`] | |
//! | a gossip protocol with thousands of nodes | `membership` | `crowd` |
//!
//! `docs/guides/testing.md` shows how to test a service. The items in the root of this crate are the engine,
//! [`quorate_sim_engine`], whose page describes plans, worlds and the invariants of the simulator.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-sim = { path = "../quorate/crates/quorate-sim" }
//! ```
//!
//! ```
//! use quorate_sim::{Plan, Swarm};
//!
//! fn main() {
//!     // The faults that seed 7 injects, on every machine and in every run.
//!     let plan: Plan<()> = Swarm::default().plan(7);
//!     assert_eq!(plan, Swarm::default().plan(7));
//!     println!("{:#?}", plan.faults);
//! }
//! ```
//!
//! `examples/examples/simulate_machine.rs` finds a bug in a protocol, and `examples/examples/simulate_state_machine.rs` one
//! in a replicated state machine.

#[cfg(all(doctest, feature = "service"))]
#[doc = include_str!("../../../docs/guides/testing.md")]
struct Testing;

#[cfg(feature = "cluster")]
pub mod cluster;
#[cfg(feature = "crowd")]
#[doc(hidden)]
#[deprecated(note = "renamed to `membership`")]
pub mod crowd;
/// Simulates the gossip of thousands of nodes: see [`quorate_sim_gossip`].
#[cfg(feature = "crowd")]
pub mod membership {
    pub use quorate_sim_gossip::*;
}
#[cfg(feature = "service")]
pub mod service;

pub use quorate_sim_engine::*;
#[cfg(feature = "service")]
pub use service::service;
