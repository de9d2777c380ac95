//! A node in the simulator.
//!
//! It runs the production code, and reports each action that the invariant checks need to know about.

pub(crate) mod action;
pub(crate) mod describe;
mod disk_promises;
mod inspect;
pub(crate) mod program;
mod reads;
