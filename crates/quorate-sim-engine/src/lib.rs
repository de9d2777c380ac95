//! Deterministic simulation testing: runs whole clusters on a simulated network, disk and clock,
//! from one seed, on one thread.
//!
//! A run takes events from a queue in order of simulated time. Each node is a [`Program`]: it
//! receives messages as bytes, time as a number, and a disk that may lose unsynced writes in a
//! crash. A [`Plan`] is the list of injected faults and client operations. [`Swarm`] draws a plan
//! from a seed; a plan can be saved to a file, minimised and run again. A [`World`] starts the
//! programs and checks the invariants after every event. [`exhaust`] is a model checker: it visits
//! every state of a small world.
//!
//! [`machine`] makes a world from any `Machine` in a few lines. [`hunt()`] runs plans until an
//! invariant is violated. [`Minimiser`] shrinks the failing plan, [`Sim::with_trace`] records its
//! run, and [`Timeline`] renders the trace as an HTML page.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-core = { path = "../quorate/crates/quorate-core" }
//! quorate-sim-engine = { path = "../quorate/crates/quorate-sim-engine" }
//! ```
//!
//! ```
//! use quorate_core::Instant;
//! use quorate_sim_engine::{Boot, BootRefused, Effects, Input, Plan, Program, Sim, Swarm, World};
//!
//! struct Idle;
//! impl Program for Idle {
//!     type Request = ();
//!     type Answer = ();
//!     fn input(&mut self, _: Instant, _: Input<'_, ()>, _: &mut Effects<()>) {}
//!     fn wake(&mut self, _: Instant, _: &mut Effects<()>) {}
//!     fn deadline(&self) -> Option<Instant> { None }
//! }
//! struct Nothing;
//! impl World for Nothing {
//!     type Program = Idle;
//!     type Operation = ();
//!     fn boot(&mut self, _: Boot, _: &mut Effects<()>) -> Result<Idle, BootRefused> { Ok(Idle) }
//! }
//!
//! fn main() {
//!     let plan: Plan<()> = Swarm::default().plan(7);
//!     let run = || Sim::new(Nothing, &plan).run().0;
//!     assert_eq!(run().hash, run().hash);
//! }
//! ```
//!
//! `examples/examples/simulate_machine.rs` finds a bug in a protocol, and `examples/examples/simulate_state_machine.rs` one
//! in a replicated state machine.
//!
//! # Invariants
//!
//! - **Y1** Equal plans make equal runs, event for event, in every build and process.
//! - **Y2** A plan that is written as text and read back makes the same run.
//! - **Y3** A crash may lose unsynced writes, but never synced ones.
//! - **Y4** No message crosses a partition while the partition lasts.
//! - **Y5** A node's clock never goes back. A node is never woken before its clock shows its
//!   deadline.
//! - **Y6** Recording a trace does not change the run.
//! - **Y7** A minimised plan violates the same invariant as the original plan.
//!
//! The engine knows no protocol. `quorate-sim` re-exports it, and adds the simulation of services and of replicated
//! state machines.
//!
//! # Sources
//!
//! `FoundationDB`'s simulator (Zhou et al. 2021); swarm testing (Groce et al. 2012); delta
//! debugging (Zeller and Hildebrandt 2002).

mod clock;
mod context;
mod deprecated;
mod effects;
mod event_queue;
pub mod exhaust;
mod fault;
mod fault_text;
mod hunt;
pub mod machine;
mod minimise;
mod network;
mod plan;
mod recorder;
mod report;
mod seat;
mod sim;
mod slots;
mod swarm;
mod timeline;
mod trace_event;
mod trace_hash;
mod world;

#[allow(deprecated, reason = "programs written for the old names must compile")]
pub use deprecated::{CutPoint, Ending, Harm, Shape, Way};

pub use context::{Context, Tally};
pub use effects::{Copies, Effects};
pub use fault::{FaultCounts, FaultKind, FaultSet};
pub use hunt::{Found, Hunt, hunt};
pub use minimise::{Goal, Minimised, Minimiser};
pub use plan::{
    Corruption, CrashPoint, Direction, DiskLoss, Fault, Latency, MemberAct, PartitionShape, Plan,
    PlanError, PlannedFault, PlannedOperation, Target,
};
pub use report::Report;
pub use seat::{InvalidSeat, Seat, SeatSet};
pub use sim::Sim;
pub use swarm::Swarm;
pub use timeline::Timeline;
pub use trace_event::{
    Carrier, DiskWork, Label, MessageFate, Observation, OperationOutcome, TraceEvent, TraceKind,
    to_ndjson,
};
pub use world::{Answer, Boot, BootRefused, Halt, Input, Program, Request, Violation, World};

/// What the other simulator crates need beyond the public API. Not covered by semantic versioning.
#[doc(hidden)]
pub mod internal {
    pub use crate::clock::LocalClock;
    pub use crate::recorder::shorten;
    pub use crate::trace_hash::digest;
    pub use crate::world::random_majority;
}
