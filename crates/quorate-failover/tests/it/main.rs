//! The tests of quorate-failover.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod mutants;
#[cfg(feature = "tokio")]
mod partial_outages;
mod rules;
#[cfg(feature = "tokio")]
mod running;
mod script;
mod service;
mod simulation;
#[cfg(feature = "tokio")]
mod successor_stops;
mod timing;
mod world;

#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/faulty_store.rs"]
mod faulty_store;
