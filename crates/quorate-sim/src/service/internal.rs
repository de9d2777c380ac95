//! What the simulation of quorate's whole product needs. Not covered by semantic versioning.
#![doc(hidden)]

use std::fmt::Debug;

use quorate_sim_engine::{Plan, Report};

use super::director::as_director;
pub use super::director::{Cue, Director, LastingFault, Stage};
use super::{Simulation, hunt};

/// Lets the outside world start and remove the processes.
pub fn directed<S: Director + 'static>(mut simulation: Simulation<S>) -> Simulation<S> {
    simulation.0.director = Some(as_director::<S>);
    simulation.0.shape.is_directed = true;
    simulation
}

/// The plan of `seed`, with the options `on` turned on and those of `off` turned off.
#[must_use]
pub fn plan<S>(simulation: &Simulation<S>, seed: u64, on: &[&str], off: &[&str]) -> Plan<()> {
    let shape = simulation.0.shape;
    let bits = |names: &[&str]| names.iter().fold(0, |bits, name| bits | shape.options.bit(name));
    let plan = shape.plan(seed);
    Plan { variant: (plan.variant | bits(on)) & !bits(off), ..plan }
}

/// Runs `plan` once, without minimising a failure. With `is_traced`, the report has the timeline.
#[must_use]
pub fn run<S: Debug>(simulation: Simulation<S>, plan: Plan<()>, is_traced: bool) -> Report {
    hunt::run_once(simulation.0, plan, is_traced)
}
