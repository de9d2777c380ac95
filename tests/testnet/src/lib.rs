//! A scriptable network of sans-I/O machines in simulated time, for the tests of the protocol
//! crates.
//!
//! `quorate-sim` runs a complete plan of random faults. Here the test stays in control: it can stop
//! at any moment, inspect a machine, inject one exact fault and continue. A test implements
//! [`World`] to say what the outputs of its machine mean. [`Net`] provides the rest: timers, lossy
//! links, and disks that lose unsynced writes in a crash. Every step checks rules 3 and 4 of the
//! [`Machine`] contract. A violation is a panic, which [`catch_violation`] turns into an error.

#![allow(clippy::missing_panics_doc, reason = "a panic is how a test fails")]

mod net;
mod seeds;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

#[cfg(doc)]
use quorate_core::Machine;
use quorate_core::NodeId;

pub use net::{Links, Net};
pub use seeds::seeds;
pub use world::World;

/// The name of the node with this index: `n0`, `n1` and so on.
#[must_use]
pub fn node_id(index: usize) -> NodeId {
    NodeId::new(&format!("n{index}")).expect("the name is valid")
}

/// The inverse of [`node_id`].
#[must_use]
pub fn node_index(id: &NodeId) -> usize {
    id.as_str()[1..].parse().expect("the name comes from `node_id`")
}

/// Runs a simulation.
///
/// # Errors
///
/// The message of the assertion that failed.
pub fn catch_violation<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|panic| {
        let literal = panic.downcast_ref::<&str>().map(ToString::to_string);
        literal.or_else(|| panic.downcast_ref().cloned()).unwrap_or_default()
    })
}
