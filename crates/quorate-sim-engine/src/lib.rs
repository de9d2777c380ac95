//! A deterministic simulation engine that runs whole clusters on a simulated network, disk and clock, on one thread and
//! from one seed.
//!
//! The engine knows nothing about any particular protocol. Most users depend on `quorate-sim`, which re-exports it and
//! adds simulations of services and replicated state machines.
//!
//! A run processes events from a queue in order of simulated time. Each node is a [`Program`], which receives messages
//! as bytes and time as a number, and has a disk that may lose unsynced writes in a crash. A [`World`] starts the
//! programs and checks the invariants after every event; [`machine`] builds one from any `Machine` in a few lines. A
//! [`Plan`] lists the faults and client operations to inject. [`Swarm`] generates a plan from a seed, and you can save
//! a plan to a file and replay it.
//!
//! [`hunt()`] runs plans until an invariant is violated. [`Minimiser`] then shrinks the failing plan,
//! [`Sim::with_trace`] records its run, and [`Timeline`] renders the trace as an HTML page. For small worlds,
//! [`exhaust`] is a model checker that visits every state.
//!
//! # Examples
//!
//! [`simulate_machine.rs`](REPOSITORY/blob/HEAD/examples/simulator/examples/simulate_machine.rs) finds a bug in a
//! protocol, and
//! [`simulate_state_machine.rs`](REPOSITORY/blob/HEAD/examples/simulator/examples/simulate_state_machine.rs)
//! finds one in a replicated state machine.
//!
//! # Invariants
//!
//! - **Y1** Equal plans produce equal runs, event for event, in every build and process.
//! - **Y2** A plan that is written as text and read back produces the same run.
//! - **Y3** A crash may lose unsynced writes, but never synced ones.
//! - **Y4** No message crosses a partition while the partition lasts.
//! - **Y5** A node's clock never goes backwards. A node is never woken before its clock reaches its deadline.
//! - **Y6** Recording a trace does not change the run.
//! - **Y7** A minimised plan violates the same invariant as the original plan.
//!
//! # Sources
//!
//! - Zhou et al. 2021: the FoundationDB simulator.
//! - Groce et al. 2012: swarm testing.
//! - Zeller and Hildebrandt 2002: delta debugging.

mod clock;
mod context;
mod effects;
mod engine_command;
mod event_queue;
pub mod exhaust;
mod failure_report;
mod fault_kind;
mod hunt;
pub mod internal;
pub mod machine;
mod minimise;
mod network;
mod plan;
mod report;
mod seat;
mod sim;
mod slots;
mod swarm;
mod timeline;
mod trace;
mod world;

pub use context::{Context, Tally};
pub use effects::{Copies, Effects};
pub use fault_kind::{FaultCounts, FaultKind, FaultSet};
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
pub use trace::event::{
    Carrier, DiskWork, Label, MessageFate, Observation, OperationOutcome, TraceEvent, TraceKind,
    to_ndjson,
};
pub use world::{Answer, Boot, BootRefused, Halt, Input, Program, Request, Violation, World};
