//! Deterministic simulation testing for services and distributed protocols.
//!
//! The simulator runs your code on a simulated network, disk and clock, on a single thread, and injects crashes, pauses
//! and network partitions. One seed determines the whole run, so a failure can be replayed, and is reported with a
//! minimal plan of the faults that cause it.
//!
//! Add this crate as a dev-dependency. It compiles test switches into the other quorate crates, which don't belong in a
//! production build. Where to start depends on what you want to test:
//!
//! | To test | Use | Feature |
//! |---|---|---|
//! | a tokio service with its quorate nodes | `service()` | `service` |
//! | a replicated state machine | `cluster::state_machine` | `cluster` |
//! | a sans-I/O protocol | [`machine`] | |
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-sim = { git = "REPOSITORY" }
//! ```
//!
//! ```
//! use quorate_sim::{Plan, Swarm};
//!
//! fn main() {
//!     // The faults that seed 7 injects, the same on every machine and in every run.
//!     let plan: Plan<()> = Swarm::default().plan(7);
//!     assert_eq!(plan, Swarm::default().plan(7));
//!     println!("{:#?}", plan.faults);
//! }
//! ```
//!
//! [`testing.md`](REPOSITORY/blob/HEAD/docs/guides/testing.md) shows how to test a service.
//! [`simulate_machine.rs`](REPOSITORY/blob/HEAD/examples/simulator/examples/simulate_machine.rs) finds a bug in a
//! protocol, and
//! [`simulate_state_machine.rs`](REPOSITORY/blob/HEAD/examples/simulator/examples/simulate_state_machine.rs) finds one
//! in a replicated state machine.
//!
//! # A tour of the API
//!
//! The crate root re-exports the engine, [`quorate_sim_engine`], whose page lists the simulator's invariants.
//!
//! - A [`Plan`] lists the [`Fault`]s and client operations of one run. [`Swarm`] generates a plan from a seed.
//! - A [`World`] starts a [`Program`] on each node and checks your invariants, and [`Sim`] runs it under a plan. The
//!   entry points in the table set these up for you.
//! - [`hunt()`] runs plans until an invariant is violated, and returns a [`Hunt`]. If there was a violation, that
//!   contains a [`Found`] with the plan as reduced by the [`Minimiser`].
//! - [`Timeline`] renders a run as an HTML page.

#[cfg(all(doctest, feature = "service"))]
#[doc = include_str!("../../../docs/guides/testing.md")]
struct Testing;

#[cfg(all(doctest, feature = "axum", feature = "cluster"))]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(feature = "cluster")]
pub mod cluster;
#[cfg(feature = "service")]
pub mod service;

pub use quorate_sim_engine::*;
#[cfg(feature = "service")]
pub use service::service;
