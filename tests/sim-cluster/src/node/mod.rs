//! A node in the simulator.
//!
//! It runs the production code, and reports each action that the invariant checks need to know about.

pub(crate) mod action;
mod background;
mod counter;
pub(crate) mod describe;
mod disk_promises;
mod inspect;
mod local_reader;
pub(crate) mod program;
mod reads;
