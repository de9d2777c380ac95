//! Runs the simulation: one seed, many seeds, or a named scenario.
//!
//! A profile turns a seed into a plan, the runner runs that plan, and a summary adds up the outcomes.

mod coverage_marks;
pub(crate) mod invariant_meanings;
pub(crate) mod minimise;
pub(crate) mod profile;
pub(crate) mod runner;
mod scenario_run;
mod scenario_script;
pub(crate) mod scenarios;
pub(crate) mod seeded_bugs;
pub(crate) mod summary;
mod workload;
