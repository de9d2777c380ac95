//! The tests of quorate-storage.
#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

mod cell_disk;
mod conformance;
mod failing;
mod format;
mod invariants;
mod large_states;
mod model;
mod real_disk;
mod scenarios;
mod world;
