//! [`Director`]: an outside world that starts and removes processes, as an orchestrator does.

use std::any::Any;
use std::time::Duration;

use quorate_sim_engine::internal::EngineCommand;
use quorate_sim_engine::{Fault, Seat, SeatSet};

/// An outside world that decides which processes run. Only the clients start by themselves.
///
/// Unlike a process it never crashes, and it has the true time. It may spawn tasks.
pub trait Director {
    /// Called every 10 ms.
    fn tick(&mut self, stage: &Stage<'_>);

    /// Called after each tick, and after each step of a process.
    fn take_cues(&mut self) -> Vec<Cue>;
}

/// What a [`Director`] knows about its run.
#[derive(Debug)]
pub struct Stage<'a> {
    /// The seed of the run.
    pub seed: u64,
    /// The options that are on.
    pub options: &'a [&'static str],
    /// The time since the run began.
    pub now: Duration,
    /// Whether a fault of the plan is in effect.
    pub has_fault: bool,
    /// The faults with a duration that have been in effect since the last tick.
    pub lasting: &'a [LastingFault],
    /// Whether the faults of the plan are over.
    pub is_calm: bool,
    /// Whether the run is taking rare branches, which may refuse requests.
    pub has_rare_branches: bool,
}

/// A fault that has struck, and lasts for a while.
#[derive(Debug)]
pub struct LastingFault {
    /// The fault.
    pub fault: Fault,
    /// The process that it has hit, if it has a target.
    pub target: Option<Seat>,
    /// When it began.
    pub since: Duration,
    /// When it ends.
    pub until: Duration,
}

/// What a [`Director`] wants.
#[derive(Debug)]
pub enum Cue {
    /// A command for the engine.
    Engine(EngineCommand),
    /// From now on, these addresses refuse connections while they have no process. The others stay silent.
    Refuse(SeatSet),
    /// A line for the timeline.
    Note(String),
}

/// Finds the director in an outside world whose type is erased.
pub(super) type AsDirector = fn(&mut dyn Any) -> &mut dyn Director;

pub(super) fn as_director<S: Director + 'static>(outside: &mut dyn Any) -> &mut dyn Director {
    outside.downcast_mut::<S>().expect("a simulation has one type of outside world")
}
