//! The tests of quorate-health.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[cfg(feature = "tokio")]
mod answers;
#[cfg(feature = "tokio")]
mod conformance;
mod invariants;
#[cfg(feature = "tokio")]
mod local;
#[cfg(feature = "tokio")]
mod running;
mod scenarios;
mod world;

#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
